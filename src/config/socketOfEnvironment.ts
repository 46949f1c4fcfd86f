// Finds the admin socket of a container without loading the settings, for its health check.

export const defaultAdminSocket = "emqttd.sock"

/** Returns the default socket in the data directory of the environment, unless other variables name the node. */
export const socketOfEnvironment = (): string | undefined => {
  const { EMQTTD_ADMIN__SOCKET: socket, EMQTTD_CTL_URL: url, EMQTTD_NODE__DATA_DIR: dataDir } = process.env
  return !dataDir || url || socket !== undefined ? undefined : `${dataDir}/${defaultAdminSocket}`
}

/** The variables that lead to the admin socket, for commands that avoid loading the settings. */
export const nodeOfEnvironment = () => {
  const { EMQTTD_ADMIN__SOCKET: socket, EMQTTD_CONFIG: file, EMQTTD_NODE__DATA_DIR: dataDir } = process.env
  return { socket, file: file || undefined, dataDir: dataDir || undefined }
}
