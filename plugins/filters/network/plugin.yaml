name: network
language: rust
description: Template filters for IP addresses and networks
