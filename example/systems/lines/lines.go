// Package lines serves quorumbench's wire protocol "lines". Copy it into your own store.
package lines

import (
	"bufio"
	"crypto/subtle"
	"log"
	"net"
	"os"
	"strings"
)

// A Handler answers one request, as in "ok VALUE" or "refused not the leader". It may block.
// The key of the verb "status" is the id of a member.
type Handler func(verb, key, value string) string

// A driver gets both variables from the run, and a member neither.
var token, keyPrefix = os.Getenv("QUORUMBENCH_DRIVER_TOKEN"), os.Getenv("QUORUMBENCH_KEY_PREFIX")

// Serve handles all requests concurrently, and never returns.
func Serve(address string, handle Handler) {
	listener, err := net.Listen("tcp", address)
	Check(err)
	for {
		connection, err := listener.Accept()
		Check(err)
		go serve(connection, handle)
	}
}

func serve(connection net.Conn, handle Handler) {
	replies, closed := make(chan string, 1024), make(chan struct{})
	defer connection.Close()
	defer close(closed)
	go func() {
		for writer := bufio.NewWriter(connection); ; {
			select {
			case reply := <-replies:
				writer.WriteString(reply)
				if len(replies) == 0 {
					writer.Flush()
				}
			case <-closed:
				return
			}
		}
	}()
	isTrusted := token == ""
	for reader := bufio.NewReader(connection); ; {
		line, err := reader.ReadString('\n')
		if err != nil {
			return
		}
		words := append(strings.Fields(line), "", "", "", "")
		isTrusted = isTrusted || subtle.ConstantTimeCompare([]byte(words[0]), []byte(token)) == 1
		if !isTrusted {
			return
		}
		go func() {
			reply := "failed that is no key of this run"
			if words[1] == "status" || strings.HasPrefix(words[2], keyPrefix) {
				reply = handle(words[1], words[2], words[3])
			}
			select {
			case replies <- words[0] + " " + reply + "\n":
			case <-closed:
			}
		}()
	}
}

// Check ends the program after an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
