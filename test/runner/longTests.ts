// The test files of `make test-long`. They start many processes or brokers, or wait for real time to pass.
// `make test` runs each file that no list names, so a new file cannot be left out. It keeps a sample of each kind of
// risk: e2e/process, e2e/mqttjs and bridge/outages.

const groups = {
  "browsers and packages": [
    "dashboard/{acme,clientCertificates}",
    "dashboard/{accessRules,charts,devices,fiveJobs,formJobs,forms,login,operator,overview,page,pastValues,topicView}",
    "dashboard/kafka{Sink,Source}",
    "dashboard/{everyPart,queues}",
    "dashboard/sso",
    "dashboard/{uploads,whyBlank}",
    "dashboard/onboarding",
    "e2e/websocket",
    "{dashboard,web}/proxyLogin",
    "helm/render",
    "homeAssistantApp/app",
    "release/*",
    "web/{dashboard,manual,sso}"
  ],
  "commands, with a process for each": [
    "cli/{aclTest,commands,copy*,ctl*,dashboard,dataDirectory,keys,lateAtBoot,listeners,openFiles,overview}",
    "cli/{clientCertificates,init,initAcme,lostKeys,passwd,releasedResponses,reload,ruleTest,start*,store,systemd}",
    "cli/{bridge/bridgeTest,import/importSettings,import/likeEmqx,import/likeMosquitto}",
    "e2e/{passwords,secrets,systemCas}",
    "cli/client/{clients,history,measuring,sameAsMosquitto}",
    "docs/{firstSteps,library}",
    "docs/guides/*",
    "manage/onboarding/import",
    "plugin/pluginCommand"
  ],
  "servers of other products, and imitations of cloud services": [
    "app/renewal/acme",
    "access/backends/{ldap,mysql,postgres*,redis,tls}",
    "access/authentication/databaseAuthenticators",
    "{connection,e2e,tenants}/databases",
    "bridge/{cloud,loopsMosquitto,remoteBrokers}",
    "bridge/kafka/*",
    "kafka/{builds,client,logins,sink*}",
    "library/crash",
    "listener/tlsErrors",
    "web/accessTokens",
    "access/trustTable",
    "messageRules/sinks/{sinks,roundTrips,*Sink,manual}",
    "platform/{connectPostgres,dialBrokers}",
    "store/{Postgres*,log,migration,compaction,fullQueues}",
    "web/metrics/observability"
  ],
  "clusters, workers and networks of bridges": [
    "bridge/{circles,cluster*,connections,loops,loopsCluster,status}",
    "manage/{cas,exportInCluster,queues}",
    "messageRules/cluster",
    "sparkplug/brokers",
    "stream/clusterBrokers",
    "stream/handOver",
    "cluster/{adoption*,allNodes,*[bB]rokers,chaos,ctl,databaseOwnership,hopping,memberHealth,*[pP]rocesses}",
    "cluster/{olderNodes,returning,rotation,simulation,strangers,systemTopics,takeover,worker*}",
    "cluster/{failover,model,net,simulator}/*",
    "settings/processes",
    "cli/memorySum",
    "**/workers"
  ],
  "kills, outages and attacks": [
    "alerts/everyKind",
    "broker/{*Attacks,clock,fuzz,largeFanOut,overload,queuedBytes,storedQueues}",
    "crash/*",
    "entrances/table",
    "greedy/table",
    "plugin/failures",
    "e2e/{guessing,paceCompiler,wakeUps,watchdog}",
    "messageRules/outage",
    "state/*",
    "store/faults/*",
    "store/{damage.random,losses,model}"
  ]
}

export const longTests = Object.values(groups).flat().map((pattern) => `test/${pattern}.test.ts`)
