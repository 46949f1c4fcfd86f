// Three clients sleep while their queues fill, and lose their sessions around each fault: one by a clean start on any
// node, one by its expiry, and one as the last member of a shared group. checkLetters.ts looks for their messages.
import type { Client } from "../Client.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

export const letters = (run: Run): Load => {
  const { world } = run
  const [postman] = run.addClients("postman", 1)
  const receivers = run.addClients("absentee", 3)
  const [starter, expiring, member] = receivers
  starter.topicFilter = expiring.topicFilter = "mail"
  member.topicFilter = "$share/clerks/mail"
  expiring.terms = { ...expiring.terms, expirySeconds: world.pick([1, 3, 10]) }
  for (const client of receivers) {
    client.workMillis = world.spread(0.1, 100)
    client.onAccepted = () => client.terms = { ...client.terms, cleanStart: false }
  }
  let published = 0
  const publish = () =>
    postman.publish("mail", `${postman.id}#${++published}`, run.hasQoS2ForGroups ? world.pick([1, 2]) : 1)
  const fill = async () => {
    for (const client of receivers) {
      client.reconnects = false
      client.leave("disconnect")
    }
    for (let count = world.between(3, 12); count > 0; count--) publish()
    await run.rest()
  }
  const wake = (client: Client) => {
    if (client.reconnects) return
    client.reconnects = true
    if (client !== expiring) client.terms = { ...client.terms, cleanStart: world.chance(0.8) }
    client.connect()
  }
  return {
    begin: fill,
    afterFault: async () => receivers.every(({ reconnects }) => reconnects) ? fill() : undefined,
    beforeFault: (millis) => {
      for (let count = 0; count < 6; count++) world.after(world.spread(1, millis + 500), publish)
      for (const client of receivers) {
        world.after(world.chance(0.5) ? world.between(0, millis) : world.spread(millis, 15_000), () => wake(client))
      }
    },
    end: async () => {
      receivers.forEach(wake)
      await run.rest()
    }
  }
}
