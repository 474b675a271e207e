// A server that only keeps values in memory, to measure the load generator. Its arguments are the wire protocol and its address.
package main

import (
	"io"
	"net/http"
	"os"
	"sync"

	"../lines"
)

var values sync.Map

func main() {
	if os.Args[1] == "lines" {
		lines.Serve(os.Args[2], func(verb, key, value string) string { return "ok " + handle(verb, key, value) })
	}
	lines.Check(http.ListenAndServe(os.Args[2], http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		value, _ := io.ReadAll(request.Body)
		io.WriteString(response, handle(request.URL.Path[1:], request.URL.RawQuery, string(value)))
	})))
}

func handle(verb, key, value string) string {
	switch verb {
	case "status":
		return "leader 0 0"
	case "put":
		values.Store(key, value)
	default:
		if value, found := values.Load(key); found {
			return value.(string)
		}
	}
	return ""
}
