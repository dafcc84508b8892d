package control

import (
	"fmt"
	"net/netip"
	"os"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"haptic.rs/cluster/network"
)

// corefile gives cluster names a short TTL, so that tests see changes quickly. All other names return NXDOMAIN, because
// the cluster has no external network.
const corefile = `%[1]s:53 in-addr.arpa:53 ip6.arpa:53 {
    bind %[2]s
    errors
    kubernetes %[1]s in-addr.arpa ip6.arpa {
        kubeconfig %[3]s
        pods insecure
        ttl 1
    }
}
.:53 {
    bind %[2]s
    errors
    template ANY ANY {
        rcode NXDOMAIN
    }
}
`

// auditPolicy logs requests and their authorization decisions for service accounts only. The components run as
// administrators.
const auditPolicy = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
  - level: Metadata
    userGroups: ["system:serviceaccounts"]
  - level: None
`

func (p *Plane) writeFiles() error {
	address := p.cfg.Addresses.Node(0)
	server := "https://" + netip.AddrPortFrom(address, APIServerPort).String()
	if err := p.WriteKubeconfig(p.Kubeconfig(), server); err != nil {
		return err
	}
	if err := os.WriteFile(p.path("audit-policy.yaml"), []byte(auditPolicy), 0o644); err != nil {
		return fmt.Errorf("write the audit policy: %w", err)
	}
	content := fmt.Sprintf(corefile, network.ClusterDomain, address, p.Kubeconfig())
	if err := os.WriteFile(p.path("Corefile"), []byte(content), 0o644); err != nil {
		return fmt.Errorf("write the Corefile: %w", err)
	}
	return nil
}

// WriteKubeconfig writes an admin kubeconfig for the server, with the certificates embedded.
func (p *Plane) WriteKubeconfig(path, server string) error {
	cfg := clientcmdapi.NewConfig()
	var contents [3][]byte
	for i, file := range []string{p.cfg.PKI.Certificate("ca"), p.cfg.PKI.Certificate("admin"), p.cfg.PKI.Key("admin")} {
		content, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("write a kubeconfig: %w", err)
		}
		contents[i] = content
	}
	cfg.Clusters["haptic"] = &clientcmdapi.Cluster{Server: server, CertificateAuthorityData: contents[0]}
	cfg.AuthInfos["admin"] = &clientcmdapi.AuthInfo{ClientCertificateData: contents[1], ClientKeyData: contents[2]}
	cfg.Contexts["haptic"] = &clientcmdapi.Context{Cluster: "haptic", AuthInfo: "admin"}
	cfg.CurrentContext = "haptic"
	if err := clientcmd.WriteToFile(*cfg, path); err != nil {
		return fmt.Errorf("write a kubeconfig: %w", err)
	}
	return nil
}
