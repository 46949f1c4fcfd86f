// A metric family: one metric with all its labels. The node makes families only when somebody asks for its metrics.
// prometheusText.ts prints them, and combineFamilies.ts adds up those of several workers.
// Invariant: no label has a client id or a topic, so the number of samples does not grow with the clients.

export type Labels = Readonly<Record<string, string>>

export interface Sample {
  readonly labels: Labels
  /** For a histogram, the sum of all its values. */
  readonly value: number
  /** Only in a histogram: the number of values in each bucket of Histogram.ts. */
  readonly buckets?: ReadonlyArray<number> | undefined
}

export interface Family {
  /** Complete, with the prefix `emqttd_` and the unit. */
  readonly name: string
  readonly type: "counter" | "gauge" | "histogram"
  /** One sentence. */
  readonly help: string
  /**
   * How the values of a node's workers are combined: add them up ("sum"), show their common value ("same"), or show one
   * for each worker with the label `worker` ("each").
   */
  readonly across: "sum" | "same" | "each"
  readonly samples: ReadonlyArray<Sample>
}

/** `given` is one value, or pairs of labels and values. */
export const gauge = (
  name: string,
  help: string,
  given: number | ReadonlyArray<readonly [Labels, number]>,
  across: Family["across"] = "sum"
): Family => ({
  name: `emqttd_${name}`,
  type: "gauge",
  help,
  across,
  samples: typeof given === "number"
    ? [{ labels: {}, value: given }]
    : given.map(([labels, value]) => ({ labels, value }))
})

/** A number that only grows. */
export const counter = (name: string, help: string, given: ReadonlyArray<readonly [Labels, number]>): Family => ({
  ...gauge(name, help, given),
  type: "counter"
})
