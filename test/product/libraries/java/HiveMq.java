package libraries;

import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;

final class HiveMq {
  private static MqttClientBuilder builder(int port, String name) {
    return MqttClient.builder()
        .identifier(name)
        .serverHost("127.0.0.1")
        .serverPort(port)
        .automaticReconnectWithDefaultConfig();
  }

  static Client version3(int port, String name, int level) {
    var qos = MqttQos.fromCode(level);
    var client = builder(port, name).useMqttVersion3().buildAsync();
    client.publishes(MqttGlobalPublishFilter.ALL, it -> Client.received(it.getPayloadAsBytes()));
    client.connectWith().cleanSession(false).send().join();
    client.subscribeWith().topicFilter(name).qos(qos).send().join();
    return (topic, payload) ->
        client.publishWith().topic(topic).qos(qos).payload(payload).send()
            .whenComplete((result, error) -> report(error));
  }

  static Client version5(int port, String name, int level) {
    var qos = MqttQos.fromCode(level);
    var client = builder(port, name).useMqttVersion5().buildAsync();
    client.publishes(MqttGlobalPublishFilter.ALL, it -> Client.received(it.getPayloadAsBytes()));
    client.connectWith().cleanStart(false).sessionExpiryInterval(Client.SESSION_SECONDS)
        .send().join();
    client.subscribeWith().topicFilter(name).qos(qos).send().join();
    return (topic, payload) ->
        client.publishWith().topic(topic).qos(qos).payload(payload).send()
            .whenComplete((result, error) ->
                report(error != null ? error : result.getError().orElse(null)));
  }

  private static void report(Throwable error) {
    if (error != null) {
      Client.failed(error);
    }
  }
}
