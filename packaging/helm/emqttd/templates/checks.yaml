{{- /* Refuses values that contradict each other. values.schema.json checks each value alone. This file makes no object. */ -}}

{{- /* On the way from Helm to Kubernetes, U+0085 would become a blank. */ -}}
{{- if toJson .Values | regexMatch "[\\x{7f}-\\x{9f}]" -}}
  {{- fail "A value has a control character from U+007F to U+009F, which Helm cannot pass on. Put this text into a Secret." -}}
{{- end -}}

{{- $postgres := .Values.postgres -}}
{{- $addresses := compact (list $postgres.url $postgres.existingSecret) | len -}}
{{- if and (ne .Values.store "sqlite") (ne $addresses 1) -}}
  {{- fail (printf "store=%s needs either postgres.url or postgres.existingSecret." .Values.store) -}}
{{- end -}}
{{- if and (eq .Values.store "sqlite") (gt $addresses 0) -}}
  {{- fail "postgres.url and postgres.existingSecret have no effect without store=postgres." -}}
{{- end -}}
{{- if and .Values.sqlite.existingClaim (or .Values.cluster.enabled (eq .Values.store "postgres")) -}}
  {{- fail "sqlite.existingClaim is only for one node with store=sqlite." -}}
{{- end -}}

{{- $ports := include "emqttd.ports" . | fromYaml -}}
{{- if not $ports -}}
  {{- fail "settings.listeners has no listener that is enabled." -}}
{{- end -}}
{{- $taken := dict "18083" "the HTTP API" "4370" "the cluster" -}}
{{- range $name, $port := $ports -}}
  {{- with get $taken (toString $port) -}}
    {{- fail (printf "The listener %s has the same port as %s." $name .) -}}
  {{- end -}}
  {{- $_ := set $taken (toString $port) (printf "the listener %s" $name) -}}
{{- end -}}
{{- range $name := keys .Values.service.ports .Values.service.nodePorts -}}
  {{- if not (hasKey $ports $name) -}}
    {{- fail (printf "service.ports or service.nodePorts names %s, which is no enabled listener." $name) -}}
  {{- end -}}
{{- end -}}

{{- /* The chart's own settings, by the names of their variables. */ -}}
{{- $own := list -}}
{{- range include "emqttd.variables" . | fromYamlArray -}}
  {{- $own = append $own .name -}}
{{- end -}}
{{- range $table, $keys := include "emqttd.fixedSettings" . | fromYaml -}}
  {{- range $key := keys $keys -}}
    {{- $own = append $own (printf "EMQTTD_%s__%s" $table $key | upper) -}}
  {{- end -}}
{{- end -}}
{{- range $name := keys .Values.env -}}
  {{- if has $name $own -}}
    {{- fail (printf "The chart sets env.%s itself. docs/reference/platforms.md names the value that changes it." $name) -}}
  {{- end -}}
{{- end -}}
{{- range $table, $keys := .Values.settings -}}
  {{- range $key := keys ($keys | default dict) -}}
    {{- if has (printf "EMQTTD_%s__%s" $table $key | upper) (without $own "EMQTTD_LOG__FORMAT") -}}
      {{- fail (printf "The chart sets settings.%s.%s itself. docs/reference/platforms.md names the value that changes it." $table $key) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
