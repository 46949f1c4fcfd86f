// Shows text that others have written. Invisible characters become marks, and the text cannot reverse the direction of
// its line.
import { invisible, invisibleInName, markOf, shortened, withMarks } from "../format/names.ts"
import { timeText } from "../format/numbers.ts"

interface Props {
  readonly of: string
  /** A longer text is cut in the middle, and the title has all of it. */
  readonly most?: number
  /** True keeps line breaks and tabs unchanged. */
  readonly lines?: boolean
  /** True also marks the spaces at both ends. */
  readonly isName?: boolean
}

/** Further marks are plain text, so that a large payload cannot make countless elements. */
const maxPieces = 400
/** Tables do not break a text of this length, such as an address with its port. */
const shortLength = 21

/** A line may break after a separator within a name, such as a topic or an address, but not in a number or before ".pem". */
const afterSeparator = /(?<=[/_:,@=&])(?="?\p{L})|(?<=\.)(?=\p{L}{4})/u
/** So many characters in a row are no word, and may break anywhere. */
const noWord = /(?:(?![/_:,@=&-]"?\p{L}|\.\p{L}{4})\S){25}/u

/** A text with lines, such as a payload, gets no breaks at its separators. */
const longRun = /\S{25}/

const withBreaks = (text: string) =>
  text.split(afterSeparator).flatMap((part, at) => at === 0 ? part : [<wbr key={at} />, part])

export const Text = ({ isName = false, lines = false, most = 400, of }: Props) => {
  const text = shortened(of, most)
  const pieces = text.split(isName ? invisibleInName : invisible)
  const isPlain = (piece: string, at: number) => at % 2 === 0 || (lines && "\n\t".includes(piece))
  const isShort = text.length <= shortLength && pieces.length === 1
  const breaksAnywhere = text.length > maxPieces || pieces.length > 1 || (lines ? longRun : noWord).test(text)
  const plain = (piece: string) => isShort || lines || text.length > maxPieces ? piece : withBreaks(piece)
  return (
    <bdi
      class={isShort ? "short" : breaksAnywhere ? "unbroken" : undefined}
      title={of.length > most ? withMarks(of) : undefined}
    >
      {pieces.length > maxPieces
        ? pieces.map((piece, at) => isPlain(piece, at) ? piece : withMarks(piece)).join("")
        : pieces.map((piece, at) =>
          isPlain(piece, at) ? plain(piece) : <span key={at} class="mark">{markOf(piece)}</span>
        )}
    </bdi>
  )
}

interface BlockProps extends Props {
  readonly class?: string
  readonly role?: "alert"
}

export const Paragraph = ({ class: classes, role, ...text }: BlockProps) => (
  <p class={classes} role={role}>
    <Text {...text} />
  </p>
)

export const Code = ({ class: classes, ...text }: Omit<BlockProps, "role">) => (
  <code class={classes}>
    <Text {...text} />
  </code>
)

export const Name = ({ of }: { readonly of: string }) => <Text of={of} most={48} isName />

export const NameLink = ({ of, open }: { readonly of: string; readonly open: () => void }) => (
  <button class="link" onClick={open}>
    <Name of={of} />
  </button>
)

/** The latest time that a Date can have. A ban may last longer. */
const endOfTime = 8.64e15

/** Local time, with UTC in the title. */
export const Time = ({ at }: { readonly at: number }) => {
  const date = new Date(Math.min(at, endOfTime))
  return <time dateTime={date.toISOString()} title={date.toISOString()}>{timeText(date.getTime())}</time>
}
