import { assert, it } from "vitest"
import { isLoopback, isNearby } from "../../../src/base/platform/addresses.ts"

it.each(["127.0.0.1", "127.8.9.10", "127.1", "::1", "[::1]", "::FFFF:127.0.0.1", "LocalHost", "unix:/run/a.sock"])(
  "%s is loopback",
  (host) => assert.isTrue(isLoopback(host))
)

it.each(["127.example.org", "127.0.0.1.example.org", "localhost.example.org", "128.0.0.1", "2001:db8::1"])(
  "%s is neither loopback nor nearby",
  (host) => assert.isFalse(isLoopback(host) || isNearby(host))
)
