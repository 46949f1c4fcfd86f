// The examples of "Client libraries" run as they stand there. The guide's shell has no network, so they are built with
// the packages that test/product/libraries/build.sh has fetched.
import { assert, it } from "@effect/vitest"
import * as os from "node:os"
import { built } from "./Library.ts"
import { canRunGuides, Guide } from "../docs/guides/Guide.ts"

const pinned = "$REPOSITORY/test/product/libraries"
const trustStore = "-Djavax.net.ssl.trustStore=trust.p12 -Djavax.net.ssl.trustStorePassword=changeit"
const jars = built("java/dependency/*")

const examples = {
  python: { build: "true", run: `${built("python/bin/python")} service.py` },
  go: { build: `cp ${pinned}/go/go.{mod,sum} . && CGO_ENABLED=0 go build -o service`, run: "./service" },
  rust: {
    build: `cp ${pinned}/rust/Cargo.lock . &&
      CARGO_PROFILE_DEV_DEBUG=false cargo build --offline --target-dir ${built("rust")}`,
    run: built("rust/debug/service")
  },
  java: {
    build: `javac -Xlint:all -Werror -cp '${jars}' Service.java`,
    run: `java ${trustStore} -cp '.:${jars}' Service`
  }
}

it.for(Object.entries(examples))(
  "the example in %s misses no order when the broker or the service is killed",
  { ...canRunGuides, timeout: 600_000 },
  async ([language, { build, run }]) => {
    const guide = new Guide("docs/guides/client-libraries.md")
    await guide.run()
    // The compilers have their caches in the real home folder.
    await guide.shell(`(export HOME='${os.homedir()}'; ${build})`)
    const output = await guide.shell(`start() { ${run} & service=$!; }
      order() { emqttd pub -u ann -P PASSWORD -q 1 -t orders/new -m "$1"; }
      seen() { emqttd sub -u ann -P PASSWORD -i clerk -c -q 1 -t orders/seen "$@"; }
      seen -E
      start
      prints orders/new 'emqttd ctl subscriptions list'
      order first
      prints first 'seen -W 1'

      stop_broker KILL
      emqttd
      order second
      prints second 'seen -W 1'

      kill -KILL $service
      wait $service || true
      order third
      start
      prints third 'seen -W 1'
      emqttd ctl clients list --listener tls --protocol 5`)
    assert.include(output.slice(output.lastIndexOf("third")), `orders-${language}`)
  }
)
