package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
)

// relayOverHTTP3 sends the HTTP/1.1 request on standard input over HTTP/3, and returns the response in the same format.
func relayOverHTTP3(ctx context.Context, to target) (string, error) {
	request, err := http.ReadRequest(bufio.NewReader(os.Stdin))
	if err != nil {
		return "", err
	}
	request.RequestURI, request.URL.Scheme, request.URL.Host = "", "https", to.address
	remote, err := net.ResolveUDPAddr("udp", to.address)
	if err != nil {
		return "", err
	}
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(to.source)})
	if err != nil {
		return "", err
	}
	defer socket.Close()
	transport := &http3.Transport{
		TLSClientConfig:    to.tlsConfig(),
		DisableCompression: true,
		Dial: func(ctx context.Context, _ string, tlsConfig *tls.Config, config *quic.Config) (*quic.Conn, error) {
			return quic.Dial(ctx, socket, remote, tlsConfig, config)
		},
	}
	defer transport.Close()
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.ContentLength < 0 {
		response.TransferEncoding = []string{"chunked"}
	}
	var text strings.Builder
	err = response.Write(&text)
	return text.String(), err
}
