//! Tenant isolation with a real HAProxy and real requests: no object affects another, and an error excludes as little
//! as possible.

mod bad_objects;
mod fixtures;
mod guards;
mod hosts;
mod ingress;
mod limits;
mod starts;
mod tls;
mod validators;
