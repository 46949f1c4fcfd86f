// What a feature adds to the API, the site and the command line.
import type { Resource } from "../Resource.ts"

export interface Management {
  readonly resources?: ReadonlyArray<Resource>
}
