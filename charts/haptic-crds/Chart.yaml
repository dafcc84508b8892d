apiVersion: v2
name: haptic-crds
description: The CRDs of haptic. They are installed separately from the controller, so that they can be upgraded and are kept when it is uninstalled.
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.31.0-0"
