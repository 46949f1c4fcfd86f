// The words for dead letters, which the API, `emqttd ctl` and the dashboard share. Pure.
import { counted } from "../../base/std/text.ts"
import { jointPreview } from "../../manage/preview/Preview.ts"
import type { Discarded, Resent } from "./api.ts"
import { type StayCause, stayCauses, stayTexts } from "./stayCauses.ts"

export const reasonText = (reason: string): string => reason.replaceAll("_", " ")

export const orderNote = "The letters keep their order, but arrive after the newer messages of the receiver."

export const stayLines = ({ stayed }: Pick<Resent, "stayed">): ReadonlyArray<string> =>
  stayCauses.flatMap((cause) =>
    stayed[cause] === 0 ? [] : `${counted(stayed[cause], "letter")} not sent, because ${stayTexts[cause]}`
  )

export const noneStayed = (): Record<StayCause, number> =>
  Object.fromEntries(stayCauses.map((cause) => [cause, 0])) as Record<StayCause, number>

/** These two add the response to a further request of one change. */
export const addResent = (sum: Resent | undefined, part: Resent): Resent => {
  const stayed = noneStayed()
  for (const cause of stayCauses) stayed[cause] = part.stayed[cause] + (sum?.stayed[cause] ?? 0)
  const notes = [...new Set([...sum?.notes ?? [], ...part.notes])]
  return { ...part, resent: part.resent + (sum?.resent ?? 0), stayed, notes }
}

export const addDiscarded = (sum: Discarded | undefined, part: Discarded): Discarded =>
  sum === undefined ? part : {
    ...part,
    messages: sum.messages + part.messages,
    preview: jointPreview([sum, part].map((response) => ({ node: "", response })))
  }
