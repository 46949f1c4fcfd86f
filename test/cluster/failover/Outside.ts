// The things outside the cluster that get its messages: Mosquitto as the remote broker of a bridge, a web service, and
// files.
import * as fs from "node:fs"
import * as http from "node:http"
import type { AddressInfo } from "node:net"
import * as path from "node:path"
import { text } from "node:stream/consumers"
import { Mosquitto } from "../../support/Mosquitto.ts"

const linesOf = (all: string): ReadonlyArray<string> => all.split("\n").filter((line) => line !== "")

export class Outside {
  /** The payloads that the web service has got, in their order. */
  readonly posted: Array<string> = []
  private readonly remoteBroker: Mosquitto
  private readonly service = http.createServer((request, response) =>
    text(request).then(
      (body) => {
        this.posted.push(...linesOf(body))
        response.end()
      },
      // The node has died in the middle of its request.
      () => response.destroy()
    )
  )

  private constructor(remoteBroker: Mosquitto) {
    this.remoteBroker = remoteBroker
  }

  static async start(): Promise<Outside> {
    const outside = new Outside(
      await Mosquitto.start(["max_queued_messages 1000000", "max_inflight_messages 1000", "set_tcp_nodelay true"])
    )
    await new Promise<void>((resolve) => outside.service.listen(0, "127.0.0.1", resolve))
    return outside
  }

  get remotePort(): number {
    return Number(new URL(this.remoteBroker.addresses[0] ?? "").port)
  }

  /**
   * The settings of the bridge and the message rules. Topics below `local/` leave, and those below `remote/` come in.
   * The sinks are slow, so a node always has results that are not written yet.
   */
  get tables(): string {
    const rule = (sink: string) =>
      `[message_rules.${sink}]\nsql = 'SELECT payload FROM "+/+"'\ntemplate = "\${payload}"\nsink = "${sink}"`
    return `[bridges.peer]
addresses = ["${this.remoteBroker.addresses[0]}"]
topics = [{ filter = "local/#", qos = 2 }, { filter = "remote/#", qos = 2, direction = "in" }]
${rule("web")}
${rule("file")}
[sinks.web]
type = "http"
url = "http://127.0.0.1:${(this.service.address() as AddressInfo).port}/"
body = "lines"
batch_time = "1s"
[sinks.file]
type = "file"
path = "results.txt"
batch_time = "1s"`
  }

  /** The payloads in the files of the nodes with these data directories. */
  written(directories: ReadonlyArray<string>): ReadonlyArray<string> {
    return directories.map((directory) => path.join(directory, "results.txt"))
      .flatMap((file) => fs.existsSync(file) ? linesOf(fs.readFileSync(file, "utf8")) : [])
  }

  async stop(): Promise<void> {
    this.service.close()
    this.service.closeAllConnections()
    await this.remoteBroker.stop()
  }
}
