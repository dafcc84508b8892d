// These filters use the standard library and two modules as ordinary code does.
package main

import (
	"fmt"
	"log"
	"math/rand"
	"net/http"
	"os"
	"strings"
	"time"
	_ "time/tzdata"

	"example.com/ordinary/haptic"
	"github.com/google/uuid"
	"gopkg.in/yaml.v3"
)

func init() {
	fmt.Println("output during initialization")
	haptic.ExportFilters(func(haptic.Config) ([]haptic.Filter, error) {
		return []haptic.Filter{
			{Name: "log", Doc: "An exercise.", Apply: write},
			{Name: "libraries", Doc: "An exercise.", Apply: libraries},
			{Name: "sources", Doc: "An exercise.", Apply: sources},
			{Name: "unavailable", Doc: "An exercise.", Apply: unavailable},
		}, nil
	})
}

func main() {}

func write(any, map[string]any) (any, error) {
	fmt.Println("printed", "ä", 1)
	log.Printf("logged %d", 2)
	fmt.Println("valid €😀, invalid \xff \xc0\x80 \xe0\x80\x80 \xed\xa0\x80 \xf4\x90\x80\x80 \xe2\x82")
	fmt.Println("x" + strings.Repeat("ä", 1<<20))
	fmt.Print("unfinished")
	return nil, nil
}

func libraries(any, map[string]any) (any, error) {
	var list any
	if err := yaml.Unmarshal([]byte("[1, two]"), &list); err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		return nil, err
	}
	return []any{list, uuid.New().Version(), time.Unix(0, 0).In(zone).Hour()}, nil
}

func sources(any, map[string]any) (any, error) {
	return []any{time.Now().UnixNano(), uuid.NewString(), rand.Float64()}, nil
}

func unavailable(value any, _ map[string]any) (result any, err error) {
	switch value {
	case "/etc/hostname":
		_, err = os.ReadFile("/etc/hostname")
	case "shop.example":
		_, err = http.Get("http://shop.example/")
	case "os.Exit":
		log.Fatal("giving up")
	}
	return nil, err
}
