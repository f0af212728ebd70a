// The loads of ../stores.ts, with the keys and values of ../store-keys.ts.
package main

import (
	"context"
	"encoding/json"
	"log"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	etcd "go.etcd.io/etcd/client/v3"
)

const (
	firstID             = 100_000_000
	maxKeys             = 10_000_000
	serials             = 89
	fillBatch           = 100
	fillCallers         = 16
	fillStride          = 1_000_003
	writesInTransaction = 3
	counter             = "counter"
	pause               = 10 * time.Millisecond
	// A bucket's Get may be answered by a replica that has not applied the last write yet.
	staleReadLimit = 5 * time.Second
)

var background = context.Background()

// The fields are those of StoreSetup in ../stores.ts.
type storeSetup struct {
	Ports   []int
	Store   string
	Prefix  string
	Keys    int
	Data    order
	Clients int
	Callers int
}

type write struct{ key, value string }

func readStoreSetup(text []byte) (setup storeSetup) {
	check(json.Unmarshal(text, &setup))
	return setup
}

func (setup storeSetup) key(number int) string {
	return setup.Prefix + strconv.Itoa(maxKeys+number)
}

func (setup storeSetup) write(number, serial int) write {
	setup.Data.ID = firstID + serial*maxKeys + number
	return write{setup.key(number), string(must(json.Marshal(setup.Data)))}
}

func idOf(value []byte) int {
	var parsed order
	check(json.Unmarshal(value, &parsed))
	return parsed.ID
}

type randomWrites struct {
	storeSetup
	serial atomic.Int64
	last   [][]write
}

func newRandomWrites(setup storeSetup) *randomWrites {
	return &randomWrites{storeSetup: setup, last: make([][]write, setup.Callers)}
}

func (random *randomWrites) several(caller, count int) []write {
	slots := random.Keys / random.Callers / count
	writes := make([]write, count)
	for part := range writes {
		number := (part*slots+rand.IntN(slots))*random.Callers + caller
		writes[part] = random.write(number, 1+int(random.serial.Add(1)%serials))
	}
	random.last[caller] = writes
	return writes
}

func (random *randomWrites) verify(get func(key string) []byte) {
	deadline := time.Now().Add(staleReadLimit)
	eachCaller(random.Callers, func(caller int) {
		for _, last := range random.last[caller] {
			for string(get(last.key)) != last.value {
				if time.Now().After(deadline) {
					log.Fatalf("The key %s does not hold its last write.", last.key)
				}
			}
		}
	})
}

func writing(setup storeSetup, put func(caller int, next write), get func(key string) []byte) load {
	random := newRandomWrites(setup)
	return func(seconds float64) tally {
		defer random.verify(get)
		return repeat(setup.Callers, func(caller int) { put(caller, random.several(caller, 1)[0]) }, seconds)
	}
}

func natsWrites(text []byte, _ int) load {
	setup := readStoreSetup(text)
	buckets := make([]jetstream.KeyValue, setup.Clients)
	for at := range buckets {
		stream := must(jetstream.New(must(nats.Connect(address(setup.Ports[0])))))
		buckets[at] = must(stream.KeyValue(background, setup.Store))
	}
	put := func(caller int, next write) {
		must(buckets[caller%len(buckets)].PutString(background, next.key, next.value))
	}
	return writing(setup, put, func(key string) []byte { return must(buckets[0].Get(background, key)).Value() })
}

func etcdStore(text []byte) (storeSetup, []*etcd.Client) {
	_, clients := connectEtcd(text)
	return readStoreSetup(text), clients
}

// A read is linearizable unless it asks otherwise.
func etcdGetter(client *etcd.Client) func(key string) []byte {
	return func(key string) []byte { return must(client.Get(background, key)).Kvs[0].Value }
}

func puts(writes []write) []etcd.Op {
	operations := make([]etcd.Op, len(writes))
	for at, each := range writes {
		operations[at] = etcd.OpPut(each.key, each.value)
	}
	return operations
}

func etcdFill(text []byte, _ int) load {
	setup, clients := etcdStore(text)
	return func(float64) tally {
		start := time.Now()
		eachCaller(fillCallers, func(caller int) {
			for first := caller * fillBatch; first < setup.Keys; first += fillCallers * fillBatch {
				writes := make([]write, min(fillBatch, setup.Keys-first))
				for at := range writes {
					writes[at] = setup.write((first+at)*fillStride%setup.Keys, 0)
				}
				must(clients[0].Txn(background).Then(puts(writes)...).Commit())
			}
		})
		return tally{setup.Keys, time.Since(start).Seconds(), []float64{}}
	}
}

func etcdWrites(text []byte, _ int) load {
	setup, clients := etcdStore(text)
	put := func(caller int, next write) { must(clients[caller%len(clients)].Put(background, next.key, next.value)) }
	return writing(setup, put, etcdGetter(clients[0]))
}

func etcdReads(text []byte, _ int) load {
	setup, clients := etcdStore(text)
	get := etcdGetter(clients[0])
	return looping(setup.Callers, func(int) {
		if number := rand.IntN(setup.Keys); idOf(get(setup.key(number)))%maxKeys != number {
			log.Fatal("A read got a wrong value.")
		}
	})
}

func unchanged(key string, revision int64) etcd.Cmp {
	return etcd.Compare(etcd.ModRevision(key), "=", revision)
}

func etcdTransactions(text []byte, _ int) load {
	setup, clients := etcdStore(text)
	client, random := clients[0], newRandomWrites(setup)
	return func(seconds float64) tally {
		defer random.verify(etcdGetter(client))
		checks := make([]etcd.Cmp, setup.Callers)
		eachCaller(setup.Callers, func(caller int) {
			first := random.several(caller, 1)[0]
			checks[caller] = unchanged(first.key, must(client.Put(background, first.key, first.value)).Header.Revision)
		})
		return repeat(setup.Callers, func(caller int) {
			writes := random.several(caller, writesInTransaction)
			reply := must(client.Txn(background).If(checks[caller]).Then(puts(writes)...).Commit())
			if !reply.Succeeded {
				log.Fatal("etcd refused an uncontended transaction.")
			}
			checks[caller] = unchanged(writes[0].key, reply.Header.Revision)
		}, seconds)
	}
}

// A failed attempt returns the present count, so that each attempt takes one request instead of two.
func etcdIncrements(text []byte, _ int) load {
	setup, clients := etcdStore(text)
	client := clients[0]
	return func(seconds float64) tally {
		counts, revisions := make([]int, setup.Callers), make([]int64, setup.Callers)
		reset := must(client.Put(background, counter, "0")).Header.Revision
		for caller := range revisions {
			revisions[caller] = reset
		}
		result := repeat(setup.Callers, func(caller int) {
			for {
				put := etcd.OpPut(counter, strconv.Itoa(counts[caller]+1))
				attempt := client.Txn(background).If(unchanged(counter, revisions[caller]))
				reply := must(attempt.Then(put).Else(etcd.OpGet(counter)).Commit())
				if reply.Succeeded {
					counts[caller], revisions[caller] = counts[caller]+1, reply.Header.Revision
					return
				}
				present := reply.Responses[0].GetResponseRange().Kvs[0]
				counts[caller], revisions[caller] = must(strconv.Atoi(string(present.Value))), present.ModRevision
			}
		}, seconds)
		if count := string(etcdGetter(client)(counter)); count != strconv.Itoa(result.Operations) {
			log.Fatalf("%d increments raised the counter by %s.", result.Operations, count)
		}
		return result
	}
}

func etcdListeners(text []byte, _ int) load {
	setup, listeners := etcdStore(text)
	writer := must(etcd.New(etcd.Config{Endpoints: listeners[0].Endpoints()}))
	random := newRandomWrites(setup)
	heard := make(chan int, len(listeners))
	for _, listener := range listeners {
		replies := listener.Watch(background, setup.Prefix, etcd.WithPrefix(), etcd.WithCreatedNotify())
		<-replies
		go func() {
			for reply := range replies {
				for _, event := range reply.Events {
					heard <- idOf(event.Kv.Value)
				}
			}
		}()
	}
	return func(seconds float64) tally {
		var latencies []float64
		repeat(1, func(int) {
			next := random.several(0, 1)[0]
			expected := idOf([]byte(next.value))
			var written sync.WaitGroup
			start := time.Now()
			written.Go(func() { must(writer.Put(background, next.key, next.value)) })
			for range listeners {
				if <-heard != expected {
					log.Fatal("A listener got another value than was written.")
				}
			}
			latencies = append(latencies, time.Since(start).Seconds()*1000)
			written.Wait()
			time.Sleep(pause)
		}, seconds)
		return tally{len(latencies), seconds, latencies}
	}
}
