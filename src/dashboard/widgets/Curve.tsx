// A small curve without axes. A table with the same values is always near it, so screen readers skip the curve.

interface Props {
  readonly values: ReadonlyArray<number>
  /** The value at the bottom. By default it is a little below the lowest one. */
  readonly floor?: number
  /** The index of the value under the pointer. */
  readonly pointed?: number | undefined
  readonly onPoint?: (index: number | undefined) => void
}

export const Curve = ({ floor, onPoint, pointed, values }: Props) => {
  const [lowest, highest] = [Math.min(...values), Math.max(...values)]
  const bottom = floor ?? lowest - ((highest - lowest) / 4 || 1)
  const last = Math.max(1, values.length - 1)
  const points = (values.length === 1 ? [...values, ...values] : values)
    .map((value, at) => `${at},${(82 - 76 * ((value - bottom) / (highest - bottom) || 0)).toFixed(1)}`).join(" ")
  return (
    <svg
      class="curve"
      viewBox={`0 0 ${last} 100`}
      preserveAspectRatio="none"
      aria-hidden
      onPointerMove={({ clientX, currentTarget }) => {
        const { left, width } = currentTarget.getBoundingClientRect()
        onPoint?.(Math.round((clientX - left) / width * (values.length - 1)))
      }}
      onPointerLeave={() => onPoint?.(undefined)}
    >
      <polygon points={`0,100 ${points} ${last},100`} />
      <polyline points={points} />
      {pointed !== undefined && <polyline points={`${pointed},0 ${pointed},100`} />}
    </svg>
  )
}
