// The names and types that a birth of Sparkplug B gives its metrics. Later messages may have only an alias, and no type.
import { type Integer, orFault, ProtobufFault, ValueCount } from "./readProtobuf.ts"
import { readWireNames, type WireMetric } from "./wirePayload.ts"

export interface NamedMetric {
  /** A member of a template has the name of its metric, a slash, and its own name. */
  readonly name: string
  /** In decimal digits, because JSON would round it. */
  readonly alias?: string | undefined
  readonly datatype?: number | undefined
}

/** A birth of about 60,000 metrics has this many values. */
const mostValues = 500_000
/** Members repeat the name of their metric, so names can be much longer than their birth. */
const mostCharacters = 8 * 1024 * 1024
/** A metric takes about this much memory beside its name. */
const bytesOfMetric = 200

const listed = (metrics: ReadonlyArray<WireMetric>): ReadonlyArray<NamedMetric> => {
  const all: Array<NamedMetric> = []
  let characters = 0
  const add = ({ alias, datatype, name, template_value }: WireMetric, prefix: string): void => {
    if (name === undefined) return
    characters += prefix.length + name.length
    if (characters > mostCharacters) throw new ProtobufFault("its names are too long", true)
    all.push({ name: prefix + name, alias: prefix === "" ? alias?.toString() : undefined, datatype })
    for (const member of template_value?.metrics ?? []) add(member, `${prefix}${name}/`)
  }
  for (const metric of metrics) add(metric, "")
  return all
}

export class MetricNames {
  readonly all: ReadonlyArray<NamedMetric>
  private readonly byAlias = new Map<string, NamedMetric>()
  private readonly byName = new Map<string, NamedMetric>()

  constructor(all: ReadonlyArray<NamedMetric>) {
    this.all = all
    for (const metric of all) {
      this.byName.set(metric.name, metric)
      if (metric.alias !== undefined) this.byAlias.set(metric.alias, metric)
    }
  }

  static ofBirth(payload: Uint8Array): MetricNames | ProtobufFault {
    return orFault(() => new MetricNames(listed(readWireNames(payload, new ValueCount(mostValues)))))
  }

  /** An estimate of the memory. */
  get bytes(): number {
    return this.all.reduce((sum, { name }) => sum + bytesOfMetric + 2 * name.length, 0)
  }

  withAlias(alias: Integer | undefined): NamedMetric | undefined {
    return alias === undefined ? undefined : this.byAlias.get(alias.toString())
  }

  withName(name: string): NamedMetric | undefined {
    return this.byName.get(name)
  }
}

export const noNames = new MetricNames([])
