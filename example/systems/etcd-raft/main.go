// A key-value store on etcd's Raft library and write-ahead log. It takes no snapshots, so its log grows without end.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"../lines"
	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
	"go.etcd.io/etcd/wal"
	"go.etcd.io/etcd/wal/walpb"
)

var (
	id        = flag.Uint64("id", 1, "the place of this member in -peers, from 1")
	client    = flag.String("client", "", "address for clients")
	peers     = flag.String("peers", "", "the address of each member for the others")
	timeout   = flag.Duration("timeout", time.Second, "election timeout")
	heartbeat = flag.Duration("heartbeat", 100*time.Millisecond, "interval of heartbeats")
)

type store struct {
	node    raft.Node
	values  sync.Map
	waiting sync.Map // The channel for the outcome of each open request, by its token.
	leads   atomic.Bool
	applied atomic.Uint64
}

func main() {
	flag.Parse()
	rand.Seed(time.Now().UnixNano())
	addresses := strings.Split(*peers, ",")
	storage := raft.NewMemoryStorage()
	log := openLog(storage, len(addresses))
	s := &store{node: raft.RestartNode(&raft.Config{
		ID: *id, Storage: storage, ElectionTick: int(*timeout / *heartbeat), HeartbeatTick: 1,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 512, PreVote: true, CheckQuorum: true, DisableProposalForwarding: true,
	})}
	send := connect(s.node, *id, addresses)
	go lines.Serve(*client, s.handle)

	var reads []raft.ReadState
	for ticks := time.Tick(*heartbeat); ; {
		select {
		case <-ticks:
			s.node.Tick()
		case ready := <-s.node.Ready():
			lines.Check(log.Save(ready.HardState, ready.Entries))
			lines.Check(storage.Append(ready.Entries))
			send(ready.Messages)
			for _, entry := range ready.CommittedEntries {
				s.apply(entry)
			}
			for reads = append(reads, ready.ReadStates...); len(reads) > 0 && reads[0].Index <= s.applied.Load(); reads = reads[1:] {
				s.finish(string(reads[0].RequestCtx), "ok")
			}
			if ready.SoftState != nil {
				s.leads.Store(ready.RaftState == raft.StateLeader)
				s.waiting.Range(func(token, _ any) bool {
					s.finish(token.(string), "unknown the leader has changed")
					return true
				})
			}
			s.node.Advance()
		}
	}
}

// openLog opens or creates the write-ahead log, and loads it into the storage. The members never change.
func openLog(storage *raft.MemoryStorage, members int) *wal.WAL {
	first := raftpb.SnapshotMetadata{Index: 1, Term: 1}
	for id := 1; id <= members; id++ {
		first.ConfState.Voters = append(first.ConfState.Voters, uint64(id))
	}
	lines.Check(storage.ApplySnapshot(raftpb.Snapshot{Metadata: first}))
	start := walpb.Snapshot{Index: first.Index, Term: first.Term}
	if !wal.Exist("wal") {
		log, err := wal.Create(nil, "wal", nil)
		lines.Check(err)
		lines.Check(log.SaveSnapshot(start))
		lines.Check(log.Save(raftpb.HardState{Term: first.Term, Commit: first.Index}, nil))
		lines.Check(log.Close())
	}
	log, err := wal.Open(nil, "wal", start)
	lines.Check(err)
	_, state, entries, err := log.ReadAll()
	lines.Check(err)
	lines.Check(storage.SetHardState(state))
	lines.Check(storage.Append(entries))
	return log
}

func (s *store) apply(entry raftpb.Entry) {
	// A new leader's first entry is empty.
	if words := strings.Fields(string(entry.Data)); len(words) == 3 {
		s.values.Store(words[1], words[2])
		s.finish(words[0], "ok")
	}
	s.applied.Store(entry.Index)
}

func (s *store) handle(verb, key, value string) string {
	switch verb {
	case "put":
		return s.await(func(token string) error { return s.node.Propose(context.TODO(), []byte(token+" "+key+" "+value)) })
	case "get", "stale":
		readIndex := func(token string) error { return s.node.ReadIndex(context.TODO(), []byte(token)) }
		if verb == "get" && s.await(readIndex) != "ok" {
			return "refused not the leader"
		}
		if value, found := s.values.Load(key); found {
			return "ok " + value.(string)
		}
		return "ok"
	case "status":
		status, role := s.node.Status(), "follower"
		if status.Lead == *id {
			role = "leader"
		} else if status.Lead == raft.None {
			role = "none"
		}
		return fmt.Sprint("ok ", role, " ", status.Term, " ", s.applied.Load())
	}
	return "failed unknown verb"
}

// await submits a request under a new token, and waits for its outcome.
func (s *store) await(submit func(token string) error) string {
	token, outcome := fmt.Sprintf("%x", rand.Uint64()), make(chan string, 1)
	s.waiting.Store(token, outcome)
	if !s.leads.Load() || submit(token) != nil {
		s.waiting.Delete(token)
		return "refused not the leader"
	}
	select {
	case reply := <-outcome:
		return reply
	case <-time.After(5 * *timeout): // A leader drops reads until it has committed an entry of its term.
		s.waiting.Delete(token)
		return "unknown timeout"
	}
}

func (s *store) finish(token, reply string) {
	if outcome, found := s.waiting.LoadAndDelete(token); found {
		outcome.(chan string) <- reply
	}
}
