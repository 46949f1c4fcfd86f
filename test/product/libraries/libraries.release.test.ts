// The client libraries that people use lose nothing, double nothing and keep the order, apart from their own defects.
import { assert, describe, it } from "@effect/vitest"
import { afterAll } from "vitest"
import { defects, type Situation } from "./defects.ts"
import { type Variant, variants } from "./Library.ts"
import { deniedTopic, Trial } from "./Trial.ts"

/** More than the window of most libraries. */
const denials = 150
/** Some acknowledgements, so that exchanges stop at each of their steps. */
const responseBytes = 200

const restartBroker = (signal: "SIGTERM" | "SIGKILL") => async (trial: Trial) => {
  const loss = trial.links.publisher.loseResponsesAfter(responseBytes)
  trial.publish(900)
  await loss
  await trial.restartBroker(signal)
}

const situations: Record<Situation, (trial: Trial) => void | Promise<void>> = {
  "burst": (trial) => trial.publish(5000),
  "SIGTERM": restartBroker("SIGTERM"),
  "SIGKILL": restartBroker("SIGKILL"),
  "client restart": async (trial) => {
    const loss = trial.links.publisher.loseResponsesAfter(responseBytes)
    trial.publisher.publish("subscriber", Array.from({ length: 500 }, (_, index) => `old-${index}`))
    await loss
    await trial.restartPublisher()
    trial.publish(700)
  },
  "denied publish": (trial) => {
    trial.publisher.publish(deniedTopic, Array.from({ length: denials }, (_, index) => `denied-${index}`))
    trial.publish(50)
  }
}

const cases = (Object.keys(situations) as Array<Situation>).flatMap((situation) =>
  ([1, 2] as const).map((qos) => ({ situation, qos }))
).filter(({ qos, situation }) => situation !== "client restart" || qos === 2)

const report: Array<string> = []
afterAll(() => console.log(["Counts above 0:", ...report.sort()].join("\n")))

describe.each(Object.keys(variants) as Array<Variant>)("%s", { concurrent: true, timeout: 1_800_000 }, (variant) => {
  for (const { qos, situation } of cases) {
    it(`${situation}, QoS ${qos}`, async ({ onTestFinished }) => {
      const trial = new Trial(variant, qos)
      onTestFinished(() => trial.stop())
      await trial.start()
      await situations[situation](trial)
      const counts = Object.entries(await trial.count()).flatMap(([role, ofRole]) =>
        Object.entries(ofRole).map(([kind, count]): [string, number] => [`${role} ${kind}`, count])
      )
      // MQTT 3 has no way to report a denial.
      if (situation === "denied publish" && variant.endsWith("5")) {
        counts.push(["unreported", denials - trial.publisher.failures.length])
      }
      const found = counts.filter(([, count]) => count > 0)
      if (found.length > 0) report.push(`${variant}, ${situation}, QoS ${qos}: ${found.flat().join(" ")}`)

      const excused: Array<string> = defects
        .filter((it) => it.variants.includes(variant) && it.situations.includes(situation) && it.qos.includes(qos))
        .flatMap(({ excuses }) => excuses)
      if (qos === 1 && situation.startsWith("SIG")) excused.push("publisher doubled", "subscriber doubled")
      const unexcused = found.filter(([kind]) => !excused.includes(kind))
      assert.isEmpty(unexcused, `${unexcused.flat().join(" ")}\n${trial.logs}`)
      assert.notMatch(trial.witnessed.join(), /denied/)
    })
  }
})
