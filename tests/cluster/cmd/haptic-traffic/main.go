// haptic-traffic is a backend and a set of clients for the protocols that haptic's tests send through HAProxy: gRPC,
// WebSocket and HTTP/3.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

const usage = `usage:
  haptic-traffic serve --listen ADDR [--cert FILE --key FILE [--client-ca FILE]]
  haptic-traffic grpc|websocket|http3 --address IP:PORT --host NAME [--tls] [--path PATH]
  haptic-traffic http3-relay --address IP:PORT --host NAME [--source IP] < REQUEST
  haptic-traffic git ADDR DIR
  haptic-traffic faults --address IP`

// The time limit of a client, which leaves it time to exit within 10 s.
const clientTimeout = 9 * time.Second

// target is the destination of a client.
type target struct {
	address string
	// host is the Host header and the SNI name.
	host string
	tls  bool
	path string
	// source is the local IP address.
	source string
}

var clients = map[string]func(context.Context, target) (string, error){
	"grpc":        callGRPC,
	"websocket":   exchangeMessages,
	"http3":       getOverHTTP3,
	"http3-relay": relayOverHTTP3,
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "haptic-traffic:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	if args[0] == "serve" {
		return serve(args[1:])
	}
	if args[0] == "git" && len(args) == 3 {
		return serveGit(args[1], args[2])
	}
	if args[0] == "faults" {
		return checkFaults(args[1:])
	}
	client, known := clients[args[0]]
	if !known {
		return errors.New(usage)
	}
	var to target
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	flags.StringVar(&to.address, "address", "", "connect to this IP address and port")
	flags.StringVar(&to.host, "host", "", "the Host header and SNI name")
	flags.BoolVar(&to.tls, "tls", false, "use TLS, without verifying the certificate")
	flags.StringVar(&to.path, "path", "/", "the request path; for gRPC, a prefix of the method path")
	flags.StringVar(&to.source, "source", "", "for http3-relay, send from this IP address")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if to.address == "" || to.host == "" || flags.NArg() > 0 {
		return errors.New(usage)
	}
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	output, err := client(ctx, to)
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	fmt.Println(output)
	return nil
}

func (t target) tlsConfig() *tls.Config {
	return &tls.Config{ServerName: t.host, InsecureSkipVerify: true}
}
