//! rumqttc behind the command line that Library.ts describes.
use std::{env, io, process, thread, time::Duration};

const CHANNEL_CAPACITY: usize = 10;

/// Publishes the lines of the standard input in a thread of their own.
fn publish_input(publish: impl Fn(&str, Vec<u8>) + Send + 'static) {
    thread::spawn(move || {
        for line in io::stdin().lines() {
            let line = line.unwrap();
            let (topic, payload) = line.split_once(' ').unwrap();
            publish(topic, payload.into());
        }
        process::exit(0);
    });
}

fn received(payload: &[u8]) {
    println!("received {}", String::from_utf8_lossy(payload));
}

/// The next poll connects again.
fn back_off(error: impl std::fmt::Display) {
    eprintln!("{error}");
    thread::sleep(Duration::from_millis(500));
}

fn version3(port: u16, name: &str, level: u8) {
    use rumqttc::{Client, Event::Incoming, MqttOptions, Packet, qos};
    let qos = qos(level).unwrap();
    let mut options = MqttOptions::new(name, "127.0.0.1", port);
    options.set_clean_session(false);
    let (client, mut connection) = Client::new(options, CHANNEL_CAPACITY);
    client.subscribe(name, qos).unwrap();
    publish_input(move |topic, payload| client.publish(topic, qos, false, payload).unwrap());
    for event in connection.iter() {
        match event {
            Ok(Incoming(Packet::SubAck(_))) => println!("ready"),
            Ok(Incoming(Packet::Publish(message))) => received(&message.payload),
            Ok(_) => {}
            Err(error) => back_off(error),
        }
    }
}

fn version5(port: u16, name: &str, level: u8) {
    use rumqttc::v5::mqttbytes::v5::{Packet, PubAckReason, PubRecReason};
    use rumqttc::v5::{Client, Event::Incoming, MqttOptions, mqttbytes::qos};
    let qos = qos(level).unwrap();
    let mut options = MqttOptions::new(name, "127.0.0.1", port);
    options.set_clean_start(false);
    options.set_session_expiry_interval(Some(3600));
    let (client, mut connection) = Client::new(options, CHANNEL_CAPACITY);
    client.subscribe(name, qos).unwrap();
    publish_input(move |topic, payload| client.publish(topic, qos, false, payload).unwrap());
    for event in connection.iter() {
        match event {
            Ok(Incoming(Packet::SubAck(_))) => println!("ready"),
            Ok(Incoming(Packet::Publish(message))) => received(&message.payload),
            Ok(Incoming(Packet::PubAck(ack))) => match ack.reason {
                PubAckReason::Success | PubAckReason::NoMatchingSubscribers => {}
                reason => println!("failed {reason:?}"),
            },
            Ok(Incoming(Packet::PubRec(ack))) => match ack.reason {
                PubRecReason::Success | PubRecReason::NoMatchingSubscribers => {}
                reason => println!("failed {reason:?}"),
            },
            Ok(_) => {}
            Err(error) => back_off(error),
        }
    }
}

fn main() {
    let args: Vec<String> = env::args().collect();
    let run = match args[1].as_str() {
        "rumqttc3" => version3,
        "rumqttc5" => version5,
        other => panic!("unknown variant {other}"),
    };
    run(args[2].parse().unwrap(), &args[3], args[4].parse().unwrap());
}
