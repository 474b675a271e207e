// A driver for a key-value bucket of NATS JetStream. Its arguments are its own address, and the members' addresses for
// clients and for monitoring.
package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"../lines"
	"github.com/nats-io/nats.go"
)

func main() {
	monitors := strings.Split(os.Args[3], ",")
	connection, err := nats.Connect(os.Args[2], nats.MaxReconnects(-1))
	lines.Check(err)
	stream, err := connection.JetStream()
	lines.Check(err)
	var bucket nats.KeyValue
	for bucket == nil { // This fails until the servers have elected a leader.
		time.Sleep(100 * time.Millisecond)
		impatient, _ := connection.JetStream(nats.MaxWait(time.Second))
		impatient.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b", Replicas: len(monitors)})
		if _, err := impatient.KeyValue("b"); err == nil {
			bucket, _ = stream.KeyValue("b")
		}
	}
	lines.Serve(os.Args[1], func(verb, key, value string) string {
		switch verb {
		case "put":
			_, err := bucket.PutString(key, value)
			return outcome("", err)
		case "get": // Only the leader answers this request.
			message, err := stream.GetLastMsg("KV_b", "$KV.b."+key)
			if err != nil {
				return outcome("", err)
			}
			return outcome(string(message.Data), nil)
		case "stale": // Any replica answers this one.
			entry, err := bucket.Get(key)
			if err != nil {
				return outcome("", err)
			}
			return outcome(string(entry.Value()), nil)
		}
		member, _ := strconv.Atoi(key)
		return status("m"+key, monitors[member])
	})
}

func outcome(value string, err error) string {
	switch err {
	case nil, nats.ErrMsgNotFound, nats.ErrKeyNotFound:
		return "ok " + value
	case nats.ErrNoResponders, nats.ErrNoStreamResponse:
		return "refused " + err.Error()
	}
	return "unknown " + err.Error()
}

// status asks a member for its role in the bucket's stream. NATS does not tell the term.
func status(name, monitor string) string {
	var page struct {
		Accounts []struct {
			Streams []nats.StreamInfo `json:"stream_detail"`
		} `json:"account_details"`
	}
	response, err := (&http.Client{Timeout: time.Second}).Get("http://" + monitor + "/jsz?streams=true")
	if err != nil {
		return "unknown " + err.Error()
	}
	defer response.Body.Close()
	if json.NewDecoder(response.Body).Decode(&page) != nil || len(page.Accounts) == 0 || len(page.Accounts[0].Streams) == 0 {
		return "ok none 0 0"
	}
	info, role := page.Accounts[0].Streams[0], "follower"
	if info.Cluster == nil || info.Cluster.Leader == "" {
		role = "none"
	} else if info.Cluster.Leader == name {
		role = "leader"
	}
	return fmt.Sprint("ok ", role, " 0 ", info.State.LastSeq)
}
