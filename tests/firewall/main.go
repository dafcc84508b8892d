// Command haptic-firewall is an SPOE agent that runs Coraza, for the test of the firewall. It reads the arguments that
// coraza-spoa reads, and sets the variables that haptic reads.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"

	coreruleset "github.com/corazawaf/coraza-coreruleset/v4"
	"github.com/corazawaf/coraza/v3"
	"github.com/corazawaf/coraza/v3/types"
	"github.com/dropmorepackets/haproxy-go/pkg/encoding"
	"github.com/dropmorepackets/haproxy-go/spop"
)

// request has the arguments of one message, by their names.
type request struct {
	texts     map[string]string
	addresses map[string]netip.Addr
	ports     map[string]int
}

func main() {
	address := flag.String("listen", "127.0.0.1:9000", "the address to listen on")
	directives := flag.String("directives", "", "the rules, which can include the Core Rule Set")
	flag.Parse()

	waf, err := coraza.NewWAF(coraza.NewWAFConfig().WithRootFS(coreruleset.FS).WithDirectives(*directives))
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println("listening")
	handler := func(_ context.Context, writer *encoding.ActionWriter, message *encoding.Message) {
		if err := respond(waf, writer, readRequest(message)); err != nil {
			log.Print(err)
		}
	}
	agent := spop.Agent{Handler: spop.HandlerFunc(handler), BaseContext: context.Background()}
	log.Fatal(agent.Serve(listener))
}

func readRequest(message *encoding.Message) request {
	read := request{map[string]string{}, map[string]netip.Addr{}, map[string]int{}}
	entry := encoding.AcquireKVEntry()
	defer encoding.ReleaseKVEntry(entry)

	for message.KV.Next(entry) {
		switch name := string(entry.NameBytes()); {
		case strings.HasSuffix(name, "-ip"):
			read.addresses[name] = entry.ValueAddr()
		case strings.HasSuffix(name, "-port"):
			read.ports[name] = int(entry.ValueInt())
		default:
			read.texts[name] = string(entry.ValueBytes())
		}
	}
	return read
}

func respond(waf coraza.WAF, writer *encoding.ActionWriter, sent request) error {
	transaction := waf.NewTransaction()
	defer transaction.Close()

	interruption, err := inspect(transaction, sent)
	if err != nil {
		return err
	}
	if interruption != nil {
		if err := writer.SetString(encoding.VarScopeTransaction, "action", interruption.Action); err != nil {
			return err
		}
	}
	return writer.SetString(encoding.VarScopeTransaction, "id", transaction.ID())
}

func inspect(transaction types.Transaction, sent request) (*types.Interruption, error) {
	client, server := sent.addresses["src-ip"], sent.addresses["dst-ip"]
	transaction.ProcessConnection(client.String(), sent.ports["src-port"], server.String(), sent.ports["dst-port"])
	target := strings.TrimSuffix(sent.texts["path"]+"?"+sent.texts["query"], "?")
	transaction.ProcessURI(target, sent.texts["method"], "HTTP/"+sent.texts["version"])

	for line := range strings.Lines(sent.texts["headers"]) {
		if name, value, found := strings.Cut(line, ":"); found {
			transaction.AddRequestHeader(name, strings.TrimSpace(value))
		}
	}
	if interruption := transaction.ProcessRequestHeaders(); interruption != nil {
		return interruption, nil
	}

	if interruption, _, err := transaction.WriteRequestBody([]byte(sent.texts["body"])); interruption != nil || err != nil {
		return interruption, err
	}
	return transaction.ProcessRequestBody()
}
