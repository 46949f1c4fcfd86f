package libraries;

import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttAsyncClient;
import org.eclipse.paho.client.mqttv3.MqttCallback;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;

final class Paho3 implements MqttCallback {
  static Client connect(int port, String name, int qos) throws MqttException {
    var client = new MqttAsyncClient("tcp://127.0.0.1:" + port, name);
    var options = new MqttConnectOptions();
    options.setCleanSession(false);
    options.setAutomaticReconnect(true);
    client.setCallback(new Paho3());
    client.connect(options).waitForCompletion();
    client.subscribe(name, qos).waitForCompletion();
    return (topic, payload) -> {
      while (true) {
        try {
          client.publish(topic, payload, qos, false);
          return;
        } catch (MqttException error) {
          switch (error.getReasonCode()) {
            case MqttException.REASON_CODE_MAX_INFLIGHT,
                MqttException.REASON_CODE_CLIENT_DISCONNECTING,
                MqttException.REASON_CODE_CLIENT_NOT_CONNECTED -> Thread.sleep(2);
            default -> throw error;
          }
        }
      }
    };
  }

  @Override
  public void messageArrived(String topic, MqttMessage message) {
    Client.received(message.getPayload());
  }

  @Override
  public void deliveryComplete(IMqttDeliveryToken token) {}

  @Override
  public void connectionLost(Throwable cause) {
    System.err.println(cause);
  }
}
