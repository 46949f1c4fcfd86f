// Finds the declaration of a topic. Of the filters that match, the narrowest counts. Pure.
import type { PayloadFormat } from "../../broker/publish/decodePayload.ts"
import { matches } from "../../mqtt/Topic.ts"
import { covers } from "../../mqtt/topicRelations.ts"
import type { Declared } from "./formats/Declared.ts"

export class TopicFormats<One extends Pick<Declared, "format">> {
  /** `prefix` is the text before the first wildcard. It rejects most topics without splitting them. */
  private readonly filters: ReadonlyArray<{ readonly filter: string; readonly prefix: string; readonly of: One }>

  constructor(all: ReadonlyArray<One>, topicsOf: (one: One) => ReadonlyArray<string>) {
    const every = all.flatMap(topicsOf)
    this.filters = all.flatMap((of) =>
      topicsOf(of).map((filter) => {
        const wider = every.filter((other) => covers(other, filter)).length
        return { filter, prefix: filter.replace(/\/?[+#].*/s, ""), of, wider }
      })
    ).sort((one, other) => other.wider - one.wider)
  }

  find(topic: string): One | undefined {
    return this.filters.find(({ filter, prefix }) => topic.startsWith(prefix) && matches(filter, topic))?.of
  }

  formatOf(topic: string): PayloadFormat | undefined {
    return this.find(topic)?.format
  }
}
