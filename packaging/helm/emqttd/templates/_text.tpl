{{/* Writes the texts of users into YAML, so that they arrive unchanged. No value is ever run as a template. */}}

{{/* Unlike toYaml and toJson, quote escapes all that YAML takes for a line end. Helm deletes each "<no value>". */}}
{{- define "emqttd.text" -}}
{{- quote . | replace "<no value>" "\\x3cno value>" -}}
{{- end -}}

{{/* A map of texts, such as annotations. The result begins with a line end. */}}
{{- define "emqttd.texts" -}}
{{- range $key, $text := . }}
{{ quote $key }}: {{ include "emqttd.text" $text }}
{{- end -}}
{{- end -}}

{{/* The content of a file. Plain ASCII becomes a block, which people can read and compare. */}}
{{- define "emqttd.fileText" -}}
{{- if and (regexMatch "^[!-~][\\n -~]*[!-~]\\n$" .) (not (contains "<no value>" .)) -}}
|{{ trimSuffix "\n" . | nindent 4 }}
{{- else -}}
{{ include "emqttd.text" . }}
{{- end -}}
{{- end -}}

{{/* Kubernetes would replace $(NAME) in the value of a variable. It turns each $$ back into $. */}}
{{- define "emqttd.variableText" -}}
{{- include "emqttd.text" (replace "$" "$$" .) -}}
{{- end -}}
