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
	Seconds *float64
}

type tally struct {
	Operations  int       `json:"operations"`
	Seconds     float64   `json:"seconds"`
	LatenciesMs []float64 `json:"latenciesMs"`
}

// A load has some callers, each of which repeats the step.
type load struct {
	callers int
	step    func(caller int)
}

var drivers = map[string]func(setup []byte) load{"etcdPairs": etcdPairs, "etcdMutex": etcdMutex, "natsMessages": natsMessages}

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
			prepared[key] = drivers[next.Name](next.Setup)
		}
		if next.Seconds == nil {
			check(output.Encode(nil))
		} else {
			check(output.Encode(repeat(prepared[key], *next.Seconds)))
		}
	}
}

func repeat(work load, seconds float64) tally {
	latencies := make([][]float64, work.callers)
	start := time.Now()
	var running sync.WaitGroup
	for caller := range latencies {
		running.Go(func() {
			for before := start; before.Sub(start).Seconds() < seconds; {
				work.step(caller)
				now := time.Now()
				latencies[caller] = append(latencies[caller], now.Sub(before).Seconds()*1000)
				before = now
			}
		})
	}
	running.Wait()
	elapsed := time.Since(start).Seconds()
	all := slices.Concat(latencies...)
	return tally{len(all), elapsed, all}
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
