package libraries;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;

/** The Java libraries behind the command line that Library.ts describes. */
interface Client {
  long SESSION_SECONDS = 3600;

  void publish(String topic, byte[] payload) throws Exception;

  static void received(byte[] payload) {
    System.out.println("received " + new String(payload, UTF_8));
  }

  static void failed(Object reason) {
    System.out.println("failed " + reason);
  }

  static void main(String[] args) throws Exception {
    int port = Integer.parseInt(args[1]);
    String name = args[2];
    int qos = Integer.parseInt(args[3]);
    Client client =
        switch (args[0]) {
          case "hivemq3" -> HiveMq.version3(port, name, qos);
          case "hivemq5" -> HiveMq.version5(port, name, qos);
          case "paho3" -> Paho3.connect(port, name, qos);
          case "paho5" -> Paho5.connect(port, name, qos);
          default -> throw new IllegalArgumentException("unknown variant " + args[0]);
        };
    System.out.println("ready");
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ", 2);
      client.publish(words[0], words[1].getBytes(UTF_8));
    }
    System.exit(0);
  }
}
