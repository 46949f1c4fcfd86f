// Records the last day of two made-up sensors in a stream, for the test and the picture of the chart. A real broker
// gets the messages while the date of this process runs through that day.
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { setImmediate } from "node:timers/promises"
import { streamDefaults } from "../../src/config/sections/streams.ts"
import { Message } from "../../src/mqtt/Message.ts"
import { brokerSource } from "../../src/broker/publish/Source.ts"
import { startInnerBroker } from "../../test/support/innerBroker.ts"

const filters = ["zigbee2mqtt/#", "tele/+/SENSOR"]
const minutesOfDay = 24 * 60

const rounded = (value: number): number => Math.round(value * 10) / 10

/** The payloads by their topics. The window is open for twenty minutes, half a day ago. */
export const readingsAt = (minute: number): Record<string, object> => {
  const day = Math.sin(minute / minutesOfDay * 2 * Math.PI)
  const noise = Math.sin(minute * 12.9898) * Math.sin(minute * 0.37)
  const isOpen = minute >= 720 && minute < 740
  const airing = minute < 720 ? 0 : isOpen ? (minute - 720) / 5 : 4 * Math.exp((740 - minute) / 45)
  const isHeating = (minute + 40) % 200 < 45 + 30 * -day
  return {
    "zigbee2mqtt/office": {
      battery: 97,
      linkquality: 120,
      pressure: rounded(1013 + minute / 300),
      voltage: 3015,
      humidity: rounded(47 - 6 * day + 2 * airing + noise),
      temperature: rounded(21 + 1.8 * day - airing + noise / 4),
      window_open: isOpen
    },
    "tele/heat-pump/SENSOR": { ENERGY: { Power: Math.round(isHeating ? 1_150 + 90 * noise : 35), Voltage: 231 } }
  }
}

/** Returns the settings and the files with which `startBroker` has this day. `end` is the time of the last messages. */
export const recordedDay = async (nodeName: string, readings = readingsAt) => {
  const realNow = Date.now
  const end = realNow()
  let now = end - minutesOfDay * 60_000
  Date.now = () => now
  const inner = await startInnerBroker((settings) => ({
    ...settings,
    node: { ...settings.node, name: nodeName },
    streams: [{ ...streamDefaults, name: "home", filters }]
  }))
  try {
    const { publish, scheduler, settings } = inner.broker.services
    for (let minute = 1; minute <= minutesOfDay; minute++) {
      now += 60_000
      for (const [topic, reading] of Object.entries(readings(minute))) {
        const message = {
          topic,
          payload: JSON.stringify(reading),
          retain: minute === minutesOfDay,
          publisher: "bridge"
        }
        publish(Message.make({ ...message, qos: 1, properties: null, now: scheduler.now }), brokerSource)
      }
      await setImmediate()
    }
    await Effect.runPromise(inner.broker.shutdown)
    await inner.end()
    return {
      end,
      settings: `node.name = "${nodeName}"\nstreams.home.filters = ${JSON.stringify(filters)}\n`,
      files: { "data/store.sqlite": fs.readFileSync(path.join(settings.node.dataDir, "store.sqlite")) }
    }
  } finally {
    Date.now = realNow
    await inner.stop()
  }
}
