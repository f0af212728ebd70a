package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// The fields are those of LockSetup in ../setups.ts.
type lockSetup struct {
	Ports   []int
	Clients int
	Callers int
	HoldMs  int
	Lease   etcd.LeaseID `json:",string"`
}

func connectEtcd(text []byte) (setup lockSetup, clients []*etcd.Client) {
	check(json.Unmarshal(text, &setup))
	for range setup.Clients {
		clients = append(clients, must(etcd.New(etcd.Config{Endpoints: []string{address(setup.Ports[0])}})))
	}
	return setup, clients
}

// The cheapest lock that etcd can serve: it creates the key if that is absent, and deletes it if it is still its own.
func etcdPairs(text []byte, _ int) load {
	setup, clients := connectEtcd(text)
	pid := os.Getpid()
	return looping(setup.Callers, func(caller int) {
		client, key := clients[caller%len(clients)], fmt.Sprintf("bench-%d-%d", pid, caller)
		transact(client, etcd.Compare(etcd.Version(key), "=", 0), etcd.OpPut(key, key, etcd.WithLease(setup.Lease)))
		transact(client, etcd.Compare(etcd.Value(key), "=", key), etcd.OpDelete(key))
	})
}

func transact(client *etcd.Client, condition etcd.Cmp, action etcd.Op) {
	if !must(client.Txn(context.Background()).If(condition).Then(action).Commit()).Succeeded {
		log.Fatal("etcd refused an uncontended lock")
	}
}

// etcd's own mutex, with one session for the process. The nth callers of all processes share a lock.
func etcdMutex(text []byte, _ int) load {
	setup, clients := connectEtcd(text)
	session := must(concurrency.NewSession(clients[0]))
	return looping(setup.Callers, func(caller int) {
		mutex := concurrency.NewMutex(session, fmt.Sprintf("shared-%d", caller))
		check(mutex.Lock(context.Background()))
		time.Sleep(time.Duration(setup.HoldMs) * time.Millisecond)
		check(mutex.Unlock(context.Background()))
	})
}
