// The errors of `[streams.<name>]` that the declarations cannot find. Pure.
import type { CrossError } from "./listenerErrors.ts"
import type { Settings } from "./Settings.ts"

export const streamErrors = ({ streams }: Settings): ReadonlyArray<CrossError> =>
  streams.flatMap(({ filters, name }) =>
    !/^[\w-]{1,64}$/.test(name)
      ? { paths: [["streams", name]], message: "a stream's name has 1 to 64 letters a-z, digits, - and _" }
      : filters.length === 0
      ? { paths: [["streams", name, "filters"]], message: "a stream needs at least one topic filter" }
      : []
  )
