name: nginx
language: rust
description: Template filters that translate ingress-nginx's configuration snippets
