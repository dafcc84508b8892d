//! The web application firewall.
