package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The shape of structuredBody in ../../clients/body.ts. Go decodes a struct faster than a map.
type order struct {
	ID       int `json:"id"`
	Customer struct {
		Name string `json:"name"`
		City string `json:"city"`
	} `json:"customer"`
	Items []struct {
		Sku      string `json:"sku"`
		Title    string `json:"title"`
		Quantity int    `json:"quantity"`
		Price    struct {
			Amount   float64 `json:"amount"`
			Currency string  `json:"currency"`
		} `json:"price"`
		Tags []string `json:"tags"`
		Gift bool     `json:"gift"`
	} `json:"items"`
	Note string `json:"note"`
}

// The same load as in ../nats.ts.
func natsMessages(text []byte, _ int) load {
	var setup struct {
		Ports   []int
		Queue   string
		Clients int
		Callers int
		Batch   int
		Data    order
	}
	check(json.Unmarshal(text, &setup))
	connect := func(port int) jetstream.JetStream { return must(jetstream.New(must(nats.Connect(address(port))))) }
	var publishers []jetstream.JetStream
	for range setup.Clients {
		publishers = append(publishers, connect(setup.Ports[0]))
	}
	acked := make(chan struct{}, setup.Callers*setup.Batch)
	consumer := must(connect(setup.Ports[1]).Consumer(context.Background(), setup.Queue, setup.Queue))
	must(consumer.Consume(func(message jetstream.Msg) {
		var received order
		check(json.Unmarshal(message.Data(), &received))
		if len(received.Items) != len(setup.Data.Items) {
			log.Fatal("NATS delivered another body than was published")
		}
		check(message.Ack())
		acked <- struct{}{}
	}, jetstream.PullMaxMessages(max(jetstream.DefaultMaxMessages, setup.Callers*setup.Batch))))
	return looping(setup.Callers, func(caller int) {
		publisher := publishers[caller%len(publishers)]
		if setup.Batch == 1 {
			must(publisher.Publish(context.Background(), setup.Queue, must(json.Marshal(setup.Data))))
		} else {
			publishBatch(publisher, setup.Queue, setup.Data, setup.Batch)
		}
		for range setup.Batch {
			<-acked
		}
	})
}

// Sends an atomic batch. The client has no method for one, so this sets its headers.
func publishBatch(publisher jetstream.JetStream, subject string, data order, size int) {
	id := rand.Text()
	for sequence := 1; sequence <= size; sequence++ {
		header := nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {strconv.Itoa(sequence)}}
		message := &nats.Msg{Subject: subject, Header: header, Data: must(json.Marshal(data))}
		if sequence < size {
			check(publisher.Conn().PublishMsg(message))
		} else {
			header.Set("Nats-Batch-Commit", "1")
			must(publisher.PublishMsg(context.Background(), message))
		}
	}
}

// The same load as fanOut in ../topics.ts.
func natsEvents(text []byte, index int) load {
	var setup struct {
		Ports   []int
		Topic   string
		Callers int
		Data    order
	}
	check(json.Unmarshal(text, &setup))
	stream := must(jetstream.New(must(nats.Connect(address(setup.Ports[0])))))
	publish := func(data order) { must(stream.Publish(context.Background(), setup.Topic, must(json.Marshal(data)))) }
	if index == 0 {
		last := setup.Data
		last.ID = 0
		return func(seconds float64) tally {
			defer publish(last)
			return repeat(setup.Callers, func(int) { publish(setup.Data) }, seconds)
		}
	}
	received, counts := 0, make(chan int, 1)
	consumer := must(stream.OrderedConsumer(context.Background(), setup.Topic, jetstream.OrderedConsumerConfig{}))
	must(consumer.Consume(func(message jetstream.Msg) {
		var event order
		check(json.Unmarshal(message.Data(), &event))
		if event.ID != 0 {
			received++
			return
		}
		counts <- received
		received = 0
	}))
	return func(float64) tally {
		start := time.Now()
		count := <-counts
		return tally{count, time.Since(start).Seconds(), []float64{}}
	}
}
