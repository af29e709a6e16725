// The one definition of a node's pod. conf/helm/skein/pod.json is generated from `basicPod`, and conf/docker/skein-pod
// runs inside it. That script comes with the nodes' image, which may be older than the operator: add to the mounts and
// variables, but do not rename them.
//
// Defining the pod in the chart would need Helm's template engine in the operator.

public import JSONCoding
internal import Reconciliation

extension Manifests {
    /// How long a terminating pod waits until the cluster can spare its node.
    private static let stopWaitSeconds = 300

    /// The StatefulSet. Its pod template depends on neither argument.
    public func statefulSet(replicas: Int, storageBytes: Int) -> JSON {
        let claim: JSON = [
            "accessModes": .list("ReadWriteOnce"),
            "storageClassName": source["storage"]["storageClassName"],
            "resources": ["requests": ["storage": .string(Self.quantity(bytes: storageBytes))]],
        ]
        let spec: JSON = [
            "serviceName": .string(headlessServiceName), "replicas": .integer(replicas),
            // No founder is ready before all of them run.
            "podManagementPolicy": "Parallel",
            "updateStrategy": ["type": "OnDelete"], "selector": labelSelector,
            "template": ["metadata": podMetadata, "spec": pod],
            "volumeClaimTemplates": .list(["metadata": ["name": "data"], "spec": claim]),
        ]
        return manifest("apps/v1", "StatefulSet", ["spec": spec])
    }

    /// What the operator and the plain Helm chart share. It meets the restricted Pod Security Standard.
    static func basicPod(configMap: String, secret: String, headlessService: String) -> JSON {
        let container: JSON = [
            "name": "skein", "command": .list("skein-pod", "start"),
            "env": .list(
                variable("NAME", from: "metadata.name"),
                variable("NAMESPACE", from: "metadata.namespace"),
                variable("NODE_NAME", from: "spec.nodeName"),
                variable("POD_IP", from: "status.podIP"),
                ["name": "HEADLESS_SERVICE", "value": .string(headlessService)]),
            "ports": .list(port("resp", Port.client), port("peers", Port.peer)),
            // A node reads its log before it replies, which takes long with a large wal-max-size.
            "startupProbe": probe("live", periodSeconds: 2, limitSeconds: 3600),
            // One huge command may keep a node busy for seconds.
            "livenessProbe": probe("live", periodSeconds: 10, limitSeconds: 60),
            "readinessProbe": probe("ready", periodSeconds: 2, limitSeconds: 4),
            "lifecycle": ["preStop": ["exec": ["command": .list("skein-pod", "stop")]]],
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": [
                "allowPrivilegeEscalation": .bool(false), "readOnlyRootFilesystem": .bool(true),
                "capabilities": ["drop": .list("ALL")],
            ],
            "volumeMounts": .list(
                mount("data", "/data"), mount("config", "/etc/skein"), mount("secret", "/secret"),
                mount("run", "/run/skein")),
        ]
        return [
            "automountServiceAccountToken": .bool(false), "enableServiceLinks": .bool(false),
            "securityContext": [
                "runAsNonRoot": .bool(true), "runAsUser": .integer(1000),
                "runAsGroup": .integer(1000), "fsGroup": .integer(1000),
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": ["type": "RuntimeDefault"],
            ],
            "containers": .list(container),
            "volumes": .list(
                ["name": "config", "configMap": ["name": .string(configMap)]],
                volume("secret", secret: secret),
                // In memory, because it holds the password.
                ["name": "run", "emptyDir": ["medium": "Memory"]]),
        ]
    }

    private var podMetadata: JSON {
        let custom = source["podTemplate"]["metadata"]
        // In the template, a permission to found would apply to every future pod.
        let annotations = custom["annotations"].fields.filter { !$0.0.hasPrefix(Annotation.prefix) }
        return [
            "labels": labels.merging(.object(custom["labels"].fields)).merging(servingLabels),
            "annotations": JSON.object(annotations).merging([
                Annotation.revision: .string(spec.podRevision),
                Annotation.config: .string(podConfiguration),
                Annotation.founding: .string(foundingConfiguration),
                "kubectl.kubernetes.io/default-container": "skein",
            ]),
        ]
    }

    private var pod: JSON {
        let pod = Self.basicPod(
            configMap: name, secret: credentialsName, headlessService: headlessServiceName
        )
        .merging(additions).merging(scheduling).merging(
            .object(source["podTemplate"]["spec"].fields))
        guard spec.restores, let node = pod["containers"].elements.first else { return pod }
        // Last, because the user's init containers may prepare the volumes.
        let custom = pod["initContainers"].elements.first { $0["name"].plain == "restore" } ?? [:]
        return pod.merging(["initContainers": .list(restoreContainer(like: node).merging(custom))])
    }

    /// What the operator's pods have beyond `basicPod`.
    private var additions: JSON {
        let files: [JSON] = [
            Annotation.bootstrap, Annotation.region, Annotation.zone, Annotation.host,
            Annotation.config, Annotation.founding,
        ].map {
            [
                "path": "\($0.dropFirst(Annotation.prefix.count))",
                "fieldRef": ["apiVersion": "v1", "fieldPath": "metadata.annotations['\($0)']"],
            ]
        }
        var volumes: [JSON] = [["name": "pod", "downwardAPI": ["items": .array(files)]]]
        if let tlsSecretName { volumes.append(Self.volume("tls", secret: tlsSecretName)) }
        if let encryptionSecretName {
            volumes.append(Self.volume("encryption", secret: encryptionSecretName))
        }
        let container: JSON = [
            "name": "skein", "image": source["image"], "resources": source["resources"],
            "env": .list(["name": "SKEIN_STOP_WAIT", "value": "\(Self.stopWaitSeconds)"]),
            "envFrom": Spec.archiveSecretName(in: source).map(Self.environment) ?? .null,
            "ports": .list(Self.port("redirect", Port.redirect), Self.port("http", Port.http)),
            "volumeMounts": .array(
                volumes.map { Self.mount($0["name"], "/run/\($0["name"].plain)") }),
        ]
        return [
            // Five more seconds for the Service, three for the node, and the rest for slow disks.
            "terminationGracePeriodSeconds": .integer(Self.stopWaitSeconds + 40),
            "containers": .list(container), "volumes": .array(volumes),
        ]
    }

    /// A machine of its own is required: of two replicas on one host, the cluster drops one.
    private var scheduling: JSON {
        let hosts: JSON = ["topologyKey": .string(Self.hostLabel), "labelSelector": labelSelector]
        return [
            "affinity": [
                "podAntiAffinity": ["requiredDuringSchedulingIgnoredDuringExecution": .list(hosts)]
            ],
            "topologySpreadConstraints": .list([
                "topologyKey": .string(Self.zoneLabel), "maxSkew": .integer(1),
                "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": labelSelector,
            ]),
        ]
    }

    /// Does nothing without `Bootstrap.restore`. As an init container, it has its own credentials and no time limit.
    private func restoreContainer(like node: JSON) -> JSON {
        let archive = source["restoreFrom"]
        let shared: Set = [
            "image", "imagePullPolicy", "env", "envFrom", "resources", "securityContext",
            "volumeMounts", "terminationMessagePolicy",
        ]
        let options = [
            "--archive=\(archive["url"].plain)", "--at=\(archive["time"].nonemptyText ?? "latest")",
        ]
        // Kubernetes would expand $(NAME).
        let arguments = options.map { $0.map { $0 == "$" ? "$$" : String($0) }.joined() }
        var fields = node.fields.filter { shared.contains($0.0) }
        if let secret = archive["credentialsSecret"].nonemptyText {
            // Not merged, or the endpoint or the session token of the backup could apply.
            fields = fields.filter { $0.0 != "envFrom" } + [("envFrom", Self.environment(secret))]
        }
        return JSON.object(fields).merging([
            "name": "restore", "command": .list("skein-pod", "restore"), "args": JSON(arguments),
        ])
    }

    /// Optional, so that a deleted Secret stops only the archive, and no pod.
    private static func environment(_ secret: String) -> JSON {
        .list(["secretRef": ["name": .string(secret), "optional": .bool(true)]])
    }

    private static func variable(_ name: JSON, from path: JSON) -> JSON {
        ["name": name, "valueFrom": ["fieldRef": ["apiVersion": "v1", "fieldPath": path]]]
    }

    private static func port(_ name: JSON, _ number: Int) -> JSON {
        ["name": name, "containerPort": .integer(number), "protocol": "TCP"]
    }

    private static func probe(_ check: JSON, periodSeconds: Int, limitSeconds: Int) -> JSON {
        [
            "exec": ["command": .list("skein-pod", check)],
            "periodSeconds": .integer(periodSeconds),
            "timeoutSeconds": .integer(10),
            "failureThreshold": .integer(limitSeconds / periodSeconds),
        ]
    }

    private static func mount(_ name: JSON, _ path: JSON) -> JSON {
        ["name": name, "mountPath": path]
    }

    private static func volume(_ name: JSON, secret: String) -> JSON {
        ["name": name, "secret": ["secretName": .string(secret), "defaultMode": .integer(0o440)]]
    }
}
