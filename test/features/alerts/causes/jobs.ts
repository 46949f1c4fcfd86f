// The policies of shared groups.
import {
  deadLetterKept,
  jobsDeadLettered,
  jobsGivenUp,
  jobStuck,
  jobTimedOut
} from "../../../../src/broker/session/alerts.ts"
import type { Cause, Scene } from "../Cause.ts"
import { leave, publish, resume, withToml } from "../losing.ts"

const subject = "$share/g/t"

/** Returns a member that has one job. */
const working = async ({ start }: Scene, policy: string, deadFilter = "other") => {
  const node = await start(withToml(`[[shared.groups]]\nname = "g"\n${policy}`))
  await leave(node, deadFilter, 4, { clientId: "undertaker" })
  await leave(node, subject)
  await publish(node, 1)
  const member = await resume(node)
  await member.receive("publish")
  return member
}

const limited = `max_deliveries = 1\ndead_letter_topic = "dead"`

export const causes: ReadonlyArray<Cause> = [{
  kind: jobTimedOut,
  cause: async (scene) => {
    await (await working(scene, `ack_timeout = "1s"`)).expectClosed()
    return { subject, count: 1, message: /reader, with a job on t/ }
  }
}, {
  kind: jobStuck,
  cause: async ({ start }) => {
    const node = await start(withToml(`[[shared.groups]]\nname = "g"\n${limited}`))
    const session = { clientId: "worker", clean: false, keepalive: 0 }
    const member = await node.connect(4, session)
    await member.subscribe(subject, 2)
    await (await node.connect(5)).publish("t", "x", { qos: 2 })
    await member.receive("publish")
    member.drop()
    const end = async () => {
      const back = await node.connect(4, session)
      await back.acknowledge(await back.receive("publish"))
    }
    return { subject: "worker", message: /^worker has not completed a job of \S+ in 1 attempt\./, end }
  }
}, {
  kind: jobsDeadLettered,
  cause: async (scene) => {
    ;(await working(scene, limited, "dead/#")).drop()
    return { subject, count: 1, message: /1 job\b.*on t, after 1 attempt \(disconnected\)/ }
  }
}, {
  kind: jobsGivenUp,
  cause: async (scene) => {
    ;(await working(scene, "max_deliveries = 1")).drop()
    return { subject, count: 1, message: /1 failed job\b.*on t, after 1 attempt.*has no dead_letter_topic/ }
  }
}, {
  kind: deadLetterKept,
  cause: async (scene) => {
    ;(await working(scene, limited)).drop()
    return { subject, count: 1, message: /nobody subscribes to dead\/g\/#/ }
  }
}]
