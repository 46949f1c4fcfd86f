// `emqttd/effect` imports this first. It runs on the Effect of the project, which must be the version that we test.
// package.json cannot ask for this version: npm would refuse to install emqttd beside any other Effect, also for
// projects that never import `emqttd/effect`.
import effect from "effect/package.json" with { type: "json" }
import emqttd from "../../package.json" with { type: "json" }

const tested = emqttd.devDependencies.effect

if (effect.version !== tested) {
  throw new Error(
    `emqttd/effect needs effect ${tested}, but this project has ${effect.version}. ` +
      `Install effect@${tested}, or use createBroker of "emqttd", which works beside any version.`
  )
}
