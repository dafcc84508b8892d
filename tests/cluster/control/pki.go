// Package control runs the control plane. It creates the certificates and runs etcd, the API server, the controller
// manager, the scheduler and CoreDNS as processes that can be stopped and restarted individually.
package control

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"haptic.rs/cluster/network"
)

// PKI holds a cluster's certificates and keys as files in a directory.
type PKI struct {
	dir   string
	ca    *x509.Certificate
	caKey crypto.Signer
}

const lifetime = 10 * 365 * 24 * time.Hour

// NewPKI generates all certificates and keys for a cluster with the given nodes.
func NewPKI(dir string, ranges network.Addresses, nodes []string) (*PKI, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the certificate directory: %w", err)
	}
	p := &PKI{dir: dir}
	if err := p.createCA(); err != nil {
		return nil, fmt.Errorf("create the CA: %w", err)
	}
	names := []string{"localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + network.ClusterDomain}
	addresses := []string{"127.0.0.1", "::1", ranges.Node(0).String(), ranges.APIService().String()}
	if err := p.issue("apiserver", pkix.Name{CommonName: "kube-apiserver"}, names, addresses); err != nil {
		return nil, err
	}
	for _, client := range []struct{ name, user string }{{"admin", "admin"}, {"apiserver-kubelet-client", "kube-apiserver"}} {
		subject := pkix.Name{CommonName: client.user, Organization: []string{"system:masters"}}
		if err := p.issue(client.name, subject, nil, nil); err != nil {
			return nil, err
		}
	}
	for number, node := range nodes {
		subject := pkix.Name{CommonName: "system:node:" + node, Organization: []string{"system:nodes"}}
		if err := p.issue(node, subject, []string{node}, []string{ranges.Node(number).String()}); err != nil {
			return nil, err
		}
	}
	// Other programs also verify service account tokens, and all of them support RSA.
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, fmt.Errorf("generate the service account signing key: %w", err)
	}
	return p, p.writeKeyPair("service-accounts", key)
}

// Certificate returns the path of the named certificate.
func (p *PKI) Certificate(name string) string { return filepath.Join(p.dir, name+".crt") }

// Key returns the path of the named private key.
func (p *PKI) Key(name string) string { return filepath.Join(p.dir, name+".key") }

// PublicKey returns the path of the named public key.
func (p *PKI) PublicKey(name string) string { return filepath.Join(p.dir, name+".pub") }

func (p *PKI) createCA() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "haptic test cluster"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(lifetime),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, BasicConstraintsValid: true, IsCA: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	p.caKey = key
	if p.ca, err = x509.ParseCertificate(der); err != nil {
		return err
	}
	return writePEM(p.Certificate("ca"), "CERTIFICATE", der, 0o644)
}

func (p *PKI) issue(name string, subject pkix.Name, names, addresses []string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("generate the key of %s: %w", name, err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return fmt.Errorf("generate a serial number: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: subject, DNSNames: names,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, address := range addresses {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(address))
	}
	der, err := x509.CreateCertificate(rand.Reader, template, p.ca, key.Public(), p.caKey)
	if err != nil {
		return fmt.Errorf("issue the certificate of %s: %w", name, err)
	}
	if err := writePEM(p.Certificate(name), "CERTIFICATE", der, 0o644); err != nil {
		return err
	}
	return p.writeKeyPair(name, key)
}

func (p *PKI) writeKeyPair(name string, key crypto.Signer) error {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode the key of %s: %w", name, err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return fmt.Errorf("encode the public key of %s: %w", name, err)
	}
	if err := writePEM(p.Key(name), "PRIVATE KEY", private, 0o600); err != nil {
		return err
	}
	return writePEM(p.PublicKey(name), "PUBLIC KEY", public, 0o644)
}

func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	content := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	if err := os.WriteFile(path, content, mode); err != nil {
		return fmt.Errorf("write a certificate or key: %w", err)
	}
	return nil
}
