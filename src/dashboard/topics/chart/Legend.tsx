// Names the curves of the chart, and shows the value of each under the pointer. Without a pointer it shows the last one.
import { texts } from "../../texts.ts"
import { Name, Text, Time } from "../../widgets/Text.tsx"
import { type ChartedField, keyOf, openTopic, removeFromChart } from "../address.ts"
import { nameOf } from "../fields.ts"
import { type Axis, type Curve, nearestPoint, type Point } from "./Curve.ts"
import { valueText } from "./valueText.ts"

const t = texts.chart

/** A mean is rounded to about a tenth of the distance from minimum to maximum. */
const meanText = ({ max, mean, min }: Point): string => {
  if (min === max) return valueText(min)
  const step = 10 ** (Math.floor(Math.log10(max - min)) - 1)
  return valueText(Math.round(mean / step) * step)
}

export interface Entry {
  readonly field: ChartedField
  /** Undefined until the broker has responded. */
  readonly curve: Curve | undefined
  readonly axis: Axis | undefined
}

export const Legend = (
  { of, pointed }: { readonly of: ReadonlyArray<Entry>; readonly pointed: number | undefined }
) => (
  <ul class="legend">
    {of.map(({ axis, curve, field }) => (
      <li key={keyOf(field)}>
        <div>
          <b>
            <Name of={nameOf(field) || texts.columns.value} />
          </b>{" "}
          {axis === "right" && <span class="count">{t.rightAxis}</span>}
        </div>
        <button class="plain" aria-label={t.remove} title={t.remove} onClick={() => removeFromChart(field)}>×</button>
        <button class="link" onClick={() => openTopic(field.topic)}>
          <Text of={field.topic} most={60} />
        </button>
        {curve === undefined
          ? <p class="quiet" aria-busy>{texts.page.loading}</p>
          : <Reading of={pointed === undefined ? curve.points.at(-1) : nearestPoint(curve, pointed)} />}
      </li>
    ))}
  </ul>
)

const Reading = ({ of }: { readonly of: Point | undefined }) =>
  of === undefined ? <p class="quiet">{t.noValues}</p> : (
    <p>
      <strong>{meanText(of)}</strong>{" "}
      <span class="quiet">
        {of.min < of.max && `${t.between(valueText(of.min), valueText(of.max))} · `}
        <Time at={of.time} />
      </span>
    </p>
  )
