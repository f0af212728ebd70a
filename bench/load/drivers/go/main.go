// The drivers for the Go clients of etcd and NATS. They speak the protocol of ../serve.ts.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"sync"
	"time"
)

type request struct {
	Name    string
	Setup   json.RawMessage
	Index   int
	Seconds *float64
}

type tally struct {
	Operations  int       `json:"operations"`
	Seconds     float64   `json:"seconds"`
	LatenciesMs []float64 `json:"latenciesMs"`
}

// A load runs one turn.
type load func(seconds float64) tally

var drivers = map[string]func(setup []byte, index int) load{
	"etcdPairs": etcdPairs, "etcdMutex": etcdMutex, "natsMessages": natsMessages, "natsEvents": natsEvents,
	"etcdFill": etcdFill, "etcdWrites": etcdWrites, "etcdReads": etcdReads, "etcdTransactions": etcdTransactions,
	"etcdIncrements": etcdIncrements, "etcdListeners": etcdListeners, "natsWrites": natsWrites,
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	prepared := map[string]load{}
	for {
		var next request
		err := input.Decode(&next)
		if err == io.EOF {
			return
		}
		check(err)
		key := next.Name + string(next.Setup)
		if _, found := prepared[key]; !found {
			prepared[key] = drivers[next.Name](next.Setup, next.Index)
		}
		if next.Seconds == nil {
			check(output.Encode(nil))
		} else {
			check(output.Encode(prepared[key](*next.Seconds)))
		}
	}
}

// In this load, each caller repeats the step.
func looping(callers int, step func(caller int)) load {
	return func(seconds float64) tally { return repeat(callers, step, seconds) }
}

func repeat(callers int, step func(caller int), seconds float64) tally {
	latencies := make([][]float64, callers)
	start := time.Now()
	eachCaller(callers, func(caller int) {
		for before := start; before.Sub(start).Seconds() < seconds; {
			step(caller)
			now := time.Now()
			latencies[caller] = append(latencies[caller], now.Sub(before).Seconds()*1000)
			before = now
		}
	})
	elapsed := time.Since(start).Seconds()
	all := slices.Concat(latencies...)
	return tally{len(all), elapsed, all}
}

// Runs the callers at the same time, and waits for them.
func eachCaller(callers int, work func(caller int)) {
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() { work(caller) })
	}
	running.Wait()
}

func address(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
