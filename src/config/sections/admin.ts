// `[admin]`: the management API of this node.
import { choice, filePath } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const admin = section({
  isFileOnly: true,
  fields: {
    socket: setting("socket", filePath(`the path of a socket file, or "" for none`), "emqttd.sock")`
      The socket file through which \`emqttd ctl\` reaches this node. A relative path starts in data_dir. Only root and
      the user of the broker can open it. A second broker with the same data_dir does not start (exit 74), because this
      file is in use. "" = none: then there is no ctl, and nothing prevents a second broker. On Windows the file
      names a pipe.`,
    storedSettings: setting("stored_settings", choice(["on", "off", "ignore"]), "on", "uniform")`
      Settings that the dashboard, the API and \`emqttd ctl config\` keep in the store. This file, the environment and
      flags always take precedence. "off": the node neither applies them nor takes changes. "ignore": it does not apply
      them, but takes changes, so that you can repair them.`
  }
})
