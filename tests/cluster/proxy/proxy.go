package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"time"

	"haptic.rs/cluster/network"
)

// Proxy is an HTTP proxy into the cluster network, for CONNECT and plain requests. It resolves cluster names such as
// `web`, `web.shop` and `web.shop.svc`, as well as fully qualified ones.
type Proxy struct {
	resolver *net.Resolver
	forward  *httputil.ReverseProxy
}

// New returns a proxy that resolves names through the cluster DNS.
func New(dns netip.Addr) *Proxy {
	p := &Proxy{resolver: &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, kind, _ string) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, kind, netip.AddrPortFrom(dns, 53).String())
	}}}
	p.forward = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL = r.In.URL
			r.Out.Host = r.In.Host
			r.Out.Header.Del("Proxy-Connection")
			// ReverseProxy strips these headers, but a test may send them on purpose.
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
				if values, ok := r.In.Header[name]; ok {
					r.Out.Header[name] = values
				}
			}
		},
		Transport: &http.Transport{
			// Never reuse connections, so that each request of a test opens a new one.
			DialContext: p.dial, MaxIdleConnsPerHost: -1, DisableCompression: true,
		},
		FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, "cluster proxy: "+err.Error(), http.StatusBadGateway)
		},
	}
	return p
}

// Serve accepts connections until the listener is closed.
func (p *Proxy) Serve(listener net.Listener) error {
	server := &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
	return server.Serve(listener)
}

// ServeHTTP proxies one request.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodConnect {
		p.connect(w, r)
		return
	}
	if r.URL.Host == "" {
		http.Error(w, "cluster proxy: the request target must be an absolute URL", http.StatusBadRequest)
		return
	}
	p.forward.ServeHTTP(w, r)
}

func (p *Proxy) connect(w http.ResponseWriter, r *http.Request) {
	inner, err := p.dial(r.Context(), "tcp", r.Host)
	if err != nil {
		http.Error(w, "cluster proxy: "+err.Error(), http.StatusBadGateway)
		return
	}
	hijacker, ok := w.(http.Hijacker)
	if !ok {
		_ = inner.Close()
		http.Error(w, "cluster proxy: CONNECT needs HTTP/1.1", http.StatusHTTPVersionNotSupported)
		return
	}
	outer, buffered, err := hijacker.Hijack()
	if err != nil {
		_ = inner.Close()
		return
	}
	if _, err := io.WriteString(outer, "HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
		_ = inner.Close()
		_ = outer.Close()
		return
	}
	splice(bufferedConn{outer, buffered.Reader}, inner)
}

// bufferedConn is a connection whose first bytes have already been read into a buffer.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func (c bufferedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

func (p *Proxy) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", address, err)
	}
	addresses := []string{host}
	if net.ParseIP(host) == nil {
		if addresses, err = p.resolve(ctx, host); err != nil {
			return nil, err
		}
	}
	dialer := &net.Dialer{Timeout: dialTimeout}
	var failures []error
	for _, address := range addresses {
		connection, err := dialer.DialContext(ctx, kind, net.JoinHostPort(address, port))
		if err == nil {
			return connection, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

func (p *Proxy) resolve(ctx context.Context, host string) ([]string, error) {
	var last string
	for _, name := range candidates(host) {
		addresses, err := p.resolver.LookupHost(ctx, name)
		if err == nil {
			return addresses, nil
		}
		last = err.Error()
		// Omit the server from the error. It names the host's DNS server, which was not queried.
		var failure *net.DNSError
		if errors.As(err, &failure) {
			last = failure.Err
		}
	}
	return nil, fmt.Errorf("resolve %s in the cluster: %s", host, last)
}

// candidates returns the fully qualified names that a pod in the `default` namespace would try for host.
func candidates(host string) []string {
	host = strings.TrimSuffix(host, ".")
	if strings.HasSuffix(host, "."+network.ClusterDomain) {
		return []string{host + "."}
	}
	domain := "." + network.ClusterDomain + "."
	return []string{host + ".default.svc" + domain, host + ".svc" + domain, host + domain, host + "."}
}
