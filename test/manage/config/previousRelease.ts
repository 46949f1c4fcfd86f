import { onTestFinished } from "vitest"
import type { Broker } from "../../../src/app/Broker.ts"
import { newKeys } from "../../../src/manage/config/checks.ts"
import { eventually } from "../../support/eventually.ts"

/** Makes the broker take its member for the previous release, which lacks these keys until the test ends. */
export const seeAsPreviousRelease = async ({ clusteredNode }: Broker, member: string, lacked: RegExp) => {
  newKeys.push(lacked)
  onTestFinished(() => void newKeys.pop())
  const { details, known } = clusteredNode.introductions
  await eventually("the introduction", () => details.get(member)?.settings.size > 0)
  const get = known.get.bind(known)
  known.get = (name) => name === member ? { version: "0.5.0", description: "" } : get(name)
}
