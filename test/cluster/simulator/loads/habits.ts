// Publishers with the habits of common client libraries. One is killed with open QoS 2 exchanges, and starts again
// without its state. The other sends bursts, and ignores Receive Maximum.
import { checkMessages, checkSession } from "../check.ts"
import type { Client } from "../Client.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

export const habits = (run: Run): Load => {
  const { history, world } = run
  const [forgetful] = run.addClients("forgetful", 1)
  const [eager] = run.addClients("eager", 1)
  const [reader] = run.addClients("collector", 1)
  reader.topicFilter = "habits/+"
  eager.window = Infinity
  let published = 0
  const publish = (client: Client, count: number, qos: () => 1 | 2) => {
    for (; count > 0; count--) client.publish(`habits/${client.id}`, `${client.id}#${++published}`, qos())
  }
  const restart = () => {
    history.count("load", "exchanges left by a restart", forgetful.restart())
    publish(forgetful, 12, () => 2)
  }
  const killWithin = (millis: number) =>
    world.after(world.between(0, millis), () => {
      publish(forgetful, 8, () => 2)
      world.after(world.spread(0.5, 30), restart)
    })
  const burst = (count: number) => {
    history.count("load", "bursts")
    publish(eager, count, () => world.chance(0.8) ? 2 : 1)
  }
  return {
    begin: async () => restart(),
    beforeFault: (millis) => {
      killWithin(millis)
      if (world.chance(0.3)) world.after(world.between(0, millis), () => burst(160))
    },
    // This one overflows a queue of 1,000 messages. It costs as much as the rest of a run, so few runs have it.
    end: async () => {
      if (!world.chance(0.15)) return
      burst(1_300)
      await run.rest()
    },
    check: () => [
      ...[forgetful, eager, reader].flatMap((client) => checkSession(run, client)),
      ...checkMessages(run, reader, [forgetful, eager].map((publisher) => ({ publisher, sent: publisher.sent })))
    ]
  }
}
