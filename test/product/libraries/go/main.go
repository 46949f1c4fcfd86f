// The Go libraries behind the command line that Library.ts describes.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	mqtt "github.com/eclipse/paho.mqtt.golang"
)

type publish func(topic, payload string)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func paho3(address *url.URL, name string, qos byte) publish {
	client := mqtt.NewClient(mqtt.NewClientOptions().
		AddBroker(address.String()).
		SetClientID(name).
		SetUsername(os.Getenv("MQTT_USERNAME")).
		SetPassword(os.Getenv("MQTT_PASSWORD")).
		SetCleanSession(false).
		SetOnConnectHandler(func(client mqtt.Client) {
			if os.Getenv("MQTT_RESUBSCRIBES") != "" {
				client.Subscribe(name, qos, nil)
			}
		}).
		SetDefaultPublishHandler(func(_ mqtt.Client, message mqtt.Message) {
			fmt.Printf("received %s\n", message.Payload())
		}))
	check(mqtt.WaitTokenTimeout(client.Connect(), time.Minute))
	check(mqtt.WaitTokenTimeout(client.Subscribe(name, qos, nil), time.Minute))
	return func(topic, payload string) {
		token := client.Publish(topic, qos, false, payload)
		go func() {
			if token.Wait(); token.Error() != nil {
				fmt.Println("failed", token.Error())
			} else {
				fmt.Println("acknowledged", payload)
			}
		}()
	}
}

func autopaho5(address *url.URL, name string, qos byte) publish {
	ctx := context.Background()
	client, err := autopaho.NewConnection(ctx, autopaho.ClientConfig{
		ServerUrls:            []*url.URL{address},
		SessionExpiryInterval: 3600,
		ClientConfig: paho.ClientConfig{
			ClientID: name,
			OnPublishReceived: []func(paho.PublishReceived) (bool, error){
				func(received paho.PublishReceived) (bool, error) {
					fmt.Printf("received %s\n", received.Packet.Payload)
					return true, nil
				},
			},
		},
	})
	check(err)
	check(client.AwaitConnection(ctx))
	_, err = client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: name, QoS: qos}}})
	check(err)
	// Publish waits for each response. The queue fills the window, and keeps the order.
	return func(topic, payload string) {
		message := &paho.Publish{Topic: topic, QoS: qos, Payload: []byte(payload)}
		check(client.PublishViaQueue(ctx, &autopaho.QueuePublish{Publish: message}))
	}
}

func main() {
	connect := map[string]func(*url.URL, string, byte) publish{"paho3": paho3, "autopaho5": autopaho5}[os.Args[1]]
	qos, err := strconv.Atoi(os.Args[4])
	check(err)
	send := connect(&url.URL{Scheme: "tcp", Host: "127.0.0.1:" + os.Args[2]}, os.Args[3], byte(qos))
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		topic, payload, _ := strings.Cut(input.Text(), " ")
		send(topic, payload)
	}
}
