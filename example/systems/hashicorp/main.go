// A key-value store on hashicorp/raft, with its log in BoltDB.
package main

import (
	"encoding/gob"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"../lines"
	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

var (
	client     = flag.String("client", "", "address for clients")
	peer       = flag.String("peer", "", "address for the other members")
	peers      = flag.String("peers", "", "that address of each member")
	timeout    = flag.Duration("timeout", time.Second, "election timeout")
	durability = flag.String("durability", "fsync", "fsync, page-cache or none")
	batch      = flag.Int("batch", 64, "most entries in one append")
)

type store struct {
	values sync.Map
	raft   *raft.Raft
	// A new leader may serve reads only once it has applied the writes of earlier terms.
	servesReads atomic.Bool
}

func main() {
	flag.Parse()
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel, config.MaxAppendEntries = raft.ServerID(*peer), "WARN", *batch
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = *timeout, *timeout, *timeout/2
	leadership := make(chan bool)
	config.NotifyCh = leadership

	bolt, err := boltdb.New(boltdb.Options{Path: "raft.db", NoSync: *durability != "fsync"})
	lines.Check(err)
	var log raft.LogStore = raft.NewInmemStore()
	if *durability != "none" {
		log, err = raft.NewLogCache(512, bolt)
		lines.Check(err)
	}
	snapshots, err := raft.NewFileSnapshotStore(".", 1, os.Stderr)
	lines.Check(err)
	transport, err := raft.NewTCPTransport(*peer, nil, 3, 10*time.Second, os.Stderr)
	lines.Check(err)
	s := &store{}
	s.raft, err = raft.NewRaft(config, s, log, bolt, snapshots, transport)
	lines.Check(err)

	var members raft.Configuration
	for _, address := range strings.Split(*peers, ",") {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	s.raft.BootstrapCluster(members) // A restarted member refuses this.
	go lines.Serve(*client, s.handle)
	for leads := range leadership {
		s.servesReads.Store(leads && s.raft.Barrier(0).Error() == nil)
	}
}

func (s *store) handle(verb, key, value string) string {
	switch verb {
	case "put":
		switch err := s.raft.Apply([]byte(key+" "+value), 0).Error(); err {
		case nil:
			return "ok"
		case raft.ErrNotLeader:
			return "refused " + err.Error()
		default:
			return "unknown " + err.Error()
		}
	case "get", "stale":
		if verb == "get" && (!s.servesReads.Load() || s.raft.VerifyLeader().Error() != nil) {
			return "refused not the leader"
		}
		if value, found := s.values.Load(key); found {
			return "ok " + value.(string)
		}
		return "ok"
	case "status":
		role := "follower"
		if s.raft.State() == raft.Leader {
			role = "leader"
		} else if s.raft.Leader() == "" {
			role = "none"
		}
		return fmt.Sprint("ok ", role, " ", s.raft.Stats()["term"], " ", s.raft.AppliedIndex())
	}
	return "failed unknown verb"
}

// The rest implements raft.FSM.

func (s *store) Apply(entry *raft.Log) any {
	key, value, _ := strings.Cut(string(entry.Data), " ")
	s.values.Store(key, value)
	return nil
}

type snapshot map[string]string

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	copied := snapshot{}
	s.values.Range(func(key, value any) bool {
		copied[key.(string)] = value.(string)
		return true
	})
	return copied, nil
}

func (s *store) Restore(reader io.ReadCloser) error {
	var restored snapshot
	err := gob.NewDecoder(reader).Decode(&restored)
	for key, value := range restored {
		s.values.Store(key, value) // No key is ever deleted.
	}
	return err
}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := gob.NewEncoder(sink).Encode(s); err != nil {
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
