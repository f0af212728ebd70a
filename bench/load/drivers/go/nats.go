package main

import (
	"context"
	"encoding/json"
	"log"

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
func natsMessages(text []byte) load {
	var setup struct {
		Ports   []int
		Queue   string
		Clients int
		Callers int
		Data    order
	}
	check(json.Unmarshal(text, &setup))
	connect := func(port int) jetstream.JetStream { return must(jetstream.New(must(nats.Connect(address(port))))) }
	var publishers []jetstream.JetStream
	for range setup.Clients {
		publishers = append(publishers, connect(setup.Ports[0]))
	}
	acked := make(chan struct{}, setup.Callers)
	consumer := must(connect(setup.Ports[1]).Consumer(context.Background(), setup.Queue, setup.Queue))
	must(consumer.Consume(func(message jetstream.Msg) {
		var received order
		check(json.Unmarshal(message.Data(), &received))
		if len(received.Items) != len(setup.Data.Items) {
			log.Fatal("NATS delivered another body than was published")
		}
		check(message.Ack())
		acked <- struct{}{}
	}))
	return load{setup.Callers, func(caller int) {
		must(publishers[caller%len(publishers)].Publish(context.Background(), setup.Queue, must(json.Marshal(setup.Data))))
		<-acked
	}}
}
