// Wraps a store engine, so that a test can replace some of its methods.
import type { Engine } from "../../src/store/Engine.ts"

export const engineWith = (engine: Engine, own: Partial<Engine>): Engine => {
  const all: Engine = Object.create(engine)
  return Object.assign(all, own)
}
