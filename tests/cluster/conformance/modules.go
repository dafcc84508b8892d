//go:build tools

// Package conformance pins the Gateway API conformance suite, which xtask/install/conformance.sh builds. The
// suite is in this module so that it shares the cluster's compiled Kubernetes packages.
package conformance

import (
	_ "sigs.k8s.io/gateway-api-conformance-images/echo-basic"
	_ "sigs.k8s.io/gateway-api/conformance"
)
