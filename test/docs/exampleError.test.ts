// Examples that would reach another address than the broker of the test are found before they run.
import { assert, describe, it } from "@effect/vitest"
import { exampleError } from "./exampleError.ts"

describe("an example is refused if it", () => {
  for (
    const [what, script] of [
      ["names another host in a URL", "curl https://broker.invalid/api/v1/status"],
      ["names another host after the broker's", "curl http://127.0.0.1:18083/livez http://broker.invalid/livez"],
      ["hides another host behind the broker's address", "curl http://127.0.0.1:18083@broker.invalid/livez"],
      ["has the broker's address as the beginning of another", "curl http://127.0.0.1:180830/livez"],
      ["names another port", "curl http://127.0.0.1:9090/metrics"],
      ["names a host without http://", "curl broker.invalid/livez"],
      ["names a host with a port", "curl broker:18083/livez"],
      ["names an IPv6 address", "curl -g [::1]/livez"],
      ["uses a proxy", "curl -x proxy.invalid http://127.0.0.1:18083/livez"],
      ["names localhost without the socket file", "curl http://localhost/api/v1/status"],
      ["sends ctl to another node", "emqttd ctl --url https://broker.invalid status"],
      ["sends ctl there by a variable", "export EMQTTD_CTL_URL=https://broker.invalid\nemqttd ctl status"],
      ["joins a cluster", "emqttd ctl cluster join broker:4370"],
      ["names another host in its second line", "curl http://127.0.0.1:18083/livez \\\n  --next broker.invalid"],
      ["runs another program", "emqttd ctl status\nmosquitto_pub -h broker -t a -m b"],
      ["runs another program in the same line", "curl http://127.0.0.1:18083/livez; mosquitto_pub -h broker -t a -m b"],
      ["runs another program in a text", 'emqttd ctl publish a "$(mosquitto_sub -h broker -C 1 -t a)"'],
      ["runs a client, which takes the port 1883", "emqttd ctl status\nemqttd pub -t a -m b"]
    ] as const
  ) it(what, () => assert.isString(exampleError(script)))
})

it("an example is not refused if it only uses the broker", () => {
  for (
    const script of [
      '# a comment\ncurl -u shop:SECRET http://127.0.0.1:18083/api/v1/publish -d \'{"topic": "a/1", "qos":1}\'\n',
      "curl -N 'http://127.0.0.1:18083/api/v1/messages?topic=orders/%23'",
      "curl --unix-socket data/emqttd.sock -X DELETE http://localhost/api/v1/clients/meter-17",
      "export EMQTTD_CTL_URL=http://127.0.0.1:18083\nemqttd ctl keys add shop --topic 'orders/#' --for 90d"
    ]
  ) assert.isUndefined(exampleError(script))
})
