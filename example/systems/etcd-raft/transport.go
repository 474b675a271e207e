package main

import (
	"bufio"
	"context"
	"encoding/gob"
	"net"
	"time"

	"../lines"
	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// connect passes the other members' messages to the node, and returns the function that sends its own. Raft tolerates lost ones.
func connect(node raft.Node, id uint64, addresses []string) func([]raftpb.Message) {
	listener, err := net.Listen("tcp", addresses[id-1])
	lines.Check(err)
	go func() {
		for {
			connection, err := listener.Accept()
			lines.Check(err)
			go receive(node, connection)
		}
	}()
	queues := make([]chan raftpb.Message, len(addresses))
	for index, address := range addresses {
		queues[index] = make(chan raftpb.Message, 4096)
		go transmit(node, queues[index], address)
	}
	return func(messages []raftpb.Message) {
		for _, message := range messages {
			select {
			case queues[message.To-1] <- message:
			default:
				node.ReportUnreachable(message.To)
			}
		}
	}
}

func receive(node raft.Node, connection net.Conn) {
	defer connection.Close()
	for decoder := gob.NewDecoder(connection); ; {
		var message raftpb.Message
		if decoder.Decode(&message) != nil {
			return
		}
		node.Step(context.TODO(), message)
	}
}

func transmit(node raft.Node, queue chan raftpb.Message, address string) {
	for message := range queue {
		if connection, err := net.DialTimeout("tcp", address, time.Second); err == nil {
			writer := bufio.NewWriter(connection)
			for encoder := gob.NewEncoder(writer); encoder.Encode(message) == nil; message = <-queue {
				if len(queue) == 0 && writer.Flush() != nil {
					break
				}
			}
			connection.Close()
		}
		node.ReportUnreachable(message.To)
	}
}
