# The release workflow publishes this folder as the branch `home-assistant`. The Supervisor reads this file only at the
# root of a branch, and takes each config.yaml and config.json below it for an app.
name: emqttd
url: https://github.com/emqttd/emqttd
