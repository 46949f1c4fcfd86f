// The baseline of `make bench WHAT=kafka`: it copies QoS 1 messages from an MQTT broker into a Kafka topic.
// The producer is idempotent, and a message gets its PUBACK after Kafka has acknowledged it.
//
// Usage: kafkaBridge MQTT_ADDRESS FILTER KAFKA_ADDRESS TOPIC
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func await(token mqtt.Token) {
	token.Wait()
	check(token.Error())
}

func main() {
	broker, filter, seed, topic := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	// The sink does not compress either.
	kafka, err := kgo.NewClient(
		kgo.SeedBrokers(seed), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(err)
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker(broker).SetClientID("bridge").SetAutoAckDisabled(true))
	await(client.Connect())
	await(client.Subscribe(filter, 1, func(_ mqtt.Client, message mqtt.Message) {
		name := []byte(message.Topic())
		record := &kgo.Record{Key: name, Value: message.Payload(), Headers: []kgo.RecordHeader{{Key: "topic", Value: name}}}
		kafka.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			check(err)
			message.Ack()
		})
	}))
	fmt.Println("ready")
	select {}
}
