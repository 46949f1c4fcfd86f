// Publishes a message with a receipt, and shows its outcomes while they change.
import { sumOf } from "../../../base/std/collections.ts"
import { spanText, timeText } from "../../../dashboard/format/numbers.ts"
import type { PublishOption } from "../../../dashboard/slots.ts"
import { RequestRefused, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { CopyCommand, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Check } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge, type Tone } from "../../../dashboard/widgets/notices.tsx"
import { Name, Paragraph } from "../../../dashboard/widgets/Text.tsx"
import type { NewMessage } from "../../../manage/messages/api.ts"
import type { Changed, Outcome, ReceiptView, ReceiverView, Status } from "../api.ts"
import { countsText, outcomeText, receiverText, statusTexts } from "../texts.ts"

const t = {
  ask: "Ask for a receipt",
  receipt: "Receipt",
  receivers: "Receivers",
  cancel: {
    verb: "Cancel command",
    cancelVerb: "Keep it",
    title: "Cancel this command?",
    effect: "The broker deletes it from the queues in which it waits.",
    left: (changed: number, left: number) => `Cancelled: ${changed}. In flight or out of reach: ${left}.`
  },
  resend: {
    verb: "Send again",
    title: "Send this command again?",
    effect: "It goes to the receivers that have lost it, and its expiry begins again.",
    left: (changed: number, left: number) => `Sent again: ${changed}. Not subscribed or out of reach: ${left}.`
  }
} as const

/** With this HTTP status, the body is the receipt of a message that has not reached all receivers. */
const notDelivered = 424

export const publishWithReceipt = (message: NewMessage, receiver?: string): Promise<ReceiptView> =>
  change("POST", withQuery("receipts", { receiver }), message).then((response) => response.json(), (error: unknown) => {
    if (error instanceof RequestRefused && error.status === notDelivered) return error.body
    throw error
  })

const useReceipt = (id: string) => {
  const { error, refusal, status, value } = useLive<ReceiptView>(`receipts/${id}`)
  return status === notDelivered ? { view: refusal as ReceiptView } : { view: value, error }
}

/** With `of`, the buttons concern only this receiver. */
export const ChangeButtons = (
  { of, view: { counts, id } }: { readonly view: ReceiptView; readonly of?: ReceiverView }
) => {
  const has = (outcome: Outcome) => of === undefined ? counts[outcome] > 0 : of.outcome === outcome
  const button = (verb: "cancel" | "resend") => {
    const { left: leftText, ...words } = t[verb]
    const run = async () => {
      const response = await change("POST", withQuery(`receipts/${id}/${verb}`, { receiver: of?.name }))
      const { changed, left }: Changed = await response.json()
      if (left > 0) throw new Error(leftText(changed, left))
    }
    return <Action words={words} subject={of?.name ?? id} run={run} />
  }
  return (
    <>
      {(has("queued") || has("in_flight")) && button("cancel")}
      {has("lost") && button("resend")}
    </>
  )
}

export const receiversOf = ({ counts }: ReceiptView): number => sumOf(Object.values(counts), (count) => count)

const tones: Readonly<Record<Outcome | Status, Tone>> = {
  acknowledged: "good",
  waiting: "warn",
  queued: "warn",
  in_flight: "warn",
  unknown: "warn",
  sent: "idle",
  unconfirmed: "idle",
  replaced: "idle",
  cancelled: "idle",
  lost: "bad",
  no_subscribers: "bad"
}

const formats = {
  span: (millis: number) => millis < 2_000 ? `${millis} ms` : spanText(millis / 1_000),
  time: (time: string) => timeText(Date.parse(time))
}

export const OutcomeBadge = ({ of }: { readonly of: ReceiverView }) => (
  <Badge tone={tones[of.outcome]}>{outcomeText(of, formats)}</Badge>
)

const Receipt = ({ id }: { readonly id: string }) => {
  const { error, view } = useReceipt(id)
  const receivers = view?.receivers ?? []
  return (
    <>
      <div class="row bar">
        <h3>
          {t.receipt} <span class="count">{id}</span>
        </h3>
        {view && <ChangeButtons view={view} />}
        <CopyCommand text={ctl("receipts", "show", id)} />
      </div>
      <Alert of={error} />
      <div role="status">
        {view
          ? <Paragraph class={`note ${tones[view.status]}`} of={statusTexts[view.status]} />
          : error === undefined && <p class="empty">{texts.page.loading}</p>}
      </div>
      {view && receiversOf(view) > receivers.length && <Paragraph class="note" of={countsText(view)} />}
      {receivers.length > 0 && (
        <ul class="last-values scroll" tabIndex={0} aria-label={t.receivers}>
          {receivers.map((one, index) => (
            <li key={index} class="row">
              <Name of={receiverText(one)} /> <OutcomeBadge of={one} />
            </li>
          ))}
        </ul>
      )}
    </>
  )
}

/** No receiver acknowledges a message with QoS 0. The user can still go back to it. */
const raiseQos = ({ checked, form }: HTMLInputElement): void => {
  const qos = form?.elements.namedItem("qos")
  if (checked && qos instanceof HTMLSelectElement && qos.value === "0") qos.value = "1"
}

export const receiptOption: PublishOption = {
  Fields: () => <Check label={t.ask} name="receipt" onCheck={raiseQos} />,
  publish: (message, field) =>
    field("receipt") === "" ? undefined : publishWithReceipt(message).then(({ id }) => <Receipt key={id} id={id} />)
}
