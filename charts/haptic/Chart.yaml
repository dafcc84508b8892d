apiVersion: v2
name: haptic
description: Renders HAProxy configuration from Kubernetes resources using templates, validates it, and applies it without a reload whenever HAProxy supports the change at runtime.
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.31.0-0"
keywords: [haproxy, ingress, load balancer, templates, webassembly]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: networking
