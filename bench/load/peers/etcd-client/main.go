// Locks and unlocks with etcd's own client. Each line of input describes a turn, and gets its latencies in ms.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

type turn struct {
	Lease       etcd.LeaseID `json:",string"`
	Outstanding int
	Seconds     float64
}

type result struct {
	Latencies []float64 `json:"latencies"`
	Seconds   float64   `json:"seconds"`
}

func main() {
	client, err := etcd.New(etcd.Config{Endpoints: os.Args[1:]})
	check(err)
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var next turn
		if err = input.Decode(&next); err == io.EOF {
			return
		}
		check(err)
		check(output.Encode(run(client, next)))
	}
}

// Each goroutine repeats the two transactions of etcd.ts on its own key.
func run(client *etcd.Client, load turn) result {
	latencies := make([][]float64, load.Outstanding)
	start := time.Now()
	var running sync.WaitGroup
	for id := range latencies {
		running.Go(func() {
			key := fmt.Sprintf("bench-%d", id)
			for before := start; before.Sub(start).Seconds() < load.Seconds; {
				transact(client, etcd.Compare(etcd.Version(key), "=", 0), etcd.OpPut(key, key, etcd.WithLease(load.Lease)))
				transact(client, etcd.Compare(etcd.Value(key), "=", key), etcd.OpDelete(key))
				now := time.Now()
				latencies[id] = append(latencies[id], now.Sub(before).Seconds()*1000)
				before = now
			}
		})
	}
	running.Wait()
	seconds := time.Since(start).Seconds()
	return result{slices.Concat(latencies...), seconds}
}

func transact(client *etcd.Client, condition etcd.Cmp, action etcd.Op) {
	reply, err := client.Txn(context.Background()).If(condition).Then(action).Commit()
	check(err)
	if !reply.Succeeded {
		log.Fatal("etcd refused an uncontended lock")
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
