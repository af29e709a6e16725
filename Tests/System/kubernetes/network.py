"""The cluster's network: a routed namespace for each pod, Services as nftables rules, and their names in DNS."""

import collections
import os
import socket
import struct
import subprocess

from ..harness import run

# The address of the control plane, of all nodes, and of the tests.
HOST = "10.244.0.1"
POD_RANGE, SERVICE_RANGE, API_SERVICE = "10.244.0.0/16", "10.96.0.0/16", "10.96.0.1"


def resolver_files(namespace):
    """The files of /etc that make a process use the cluster's DNS."""
    return {"nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
            "resolv.conf": f"nameserver {HOST}\nsearch {namespace}.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n"}


def set_up(site):
    """Configures this process's network and mount namespaces, which must be new."""
    run("ip", "-batch", "-", stdin=f"""link set lo up
        address add {HOST}/32 dev lo
        route add unreachable {POD_RANGE}
        route add {SERVICE_RANGE} dev lo src {HOST}\n""")
    with open("/proc/sys/net/ipv4/ip_forward", "w") as file:
        file.write("1")
    for name, text in resolver_files("default").items():
        run("mount", "--bind", site.file(name, text), "/etc/" + name)


class Sandbox:
    """An idle process that holds a pod's address and host name."""

    def __init__(self, number, hostname):
        self.address, link = "10.244.%d.%d" % (1 + number // 250, 1 + number % 250), "pod%d" % number
        self.process = subprocess.Popen(["unshare", "--net", "--uts", "sh", "-ec", 'hostname "$0"; echo; exec cat', hostname],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout.readline()
        self.enter = ["nsenter", "--target", str(self.process.pid), "--net", "--uts"]
        run(*self.enter, "ip", "-batch", "-", stdin=f"""link set lo up
            link add eth0 type veth peer name {link} netns {os.getpid()}
            address add {self.address}/32 dev eth0
            link set eth0 up
            route add default via {HOST} dev eth0 onlink\n""")
        run("ip", "-batch", "-", stdin=f"address add {HOST}/32 dev {link}\nlink set {link} up\nroute add {self.address} dev {link}\n")

    def close(self):
        self.process.communicate()


class Services:
    """Does the work of kube-proxy and CoreDNS."""

    def __init__(self):
        self.names, self.ruleset = {}, None

    def update(self, services, slices):
        names, backends = collections.defaultdict(set), collections.defaultdict(set)
        for (namespace, name), service in services.items():
            if (address := service["spec"].get("clusterIP", "None")) != "None":
                names[f"{name}.{namespace}.svc.cluster.local"].add(address)
        for (namespace, _), item in slices.items():
            name = item["metadata"].get("labels", {}).get("kubernetes.io/service-name")
            if (namespace, name) not in services:
                continue
            spec, domain = services[namespace, name]["spec"], f"{name}.{namespace}.svc.cluster.local"
            targets = {port["name"]: port["port"] for port in item["ports"] or ()}
            for endpoint in filter(lambda each: each["conditions"].get("ready", True), item["endpoints"] or ()):
                address = endpoint["addresses"][0]
                if spec["clusterIP"] == "None":
                    names[domain].add(address)
                    names[endpoint.get("hostname", address.replace(".", "-")) + "." + domain].add(address)
                    continue
                for port in spec["ports"]:
                    if target := targets.get(port.get("name", "")):
                        backends[spec["clusterIP"], port["port"]].add((address, target))
        if (ruleset := forwarding_rules(backends)) != self.ruleset:
            run("nft", "-f", "-", stdin=ruleset)
        self.names, self.ruleset = names, ruleset

    def serve_names(self):
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.bind((HOST, 53))
            while True:
                query, client = server.recvfrom(512)
                try:
                    server.sendto(self.resolve(query), client)
                except OSError:
                    pass  # The pod is gone.

    def resolve(self, query):
        """The reply to a query, as in RFC 1035, section 4.1. There are only A records."""
        labels, offset = [], 12
        while length := query[offset]:
            labels.append(query[offset + 1:offset + 1 + length].decode("latin-1").lower())
            offset += 1 + length
        addresses = self.names.get(".".join(labels), ())
        records = [struct.pack("!HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address)
                   for address in addresses if query[offset + 1:offset + 3] == b"\0\1"]
        header = struct.pack("!5H", 0x8580 if addresses else 0x8583, 1, len(records), 0, 0)
        return query[:2] + header + query[12:offset + 5] + b"".join(records)


def forwarding_rules(backends):
    """New connections to a Service go to its backends in turn, and are refused if it has none."""
    forwards, hairpins = "", ""
    for (service, port), targets in sorted(backends.items()):
        for index, (address, target) in enumerate(sorted(targets)):
            forwards += f"ip daddr {service} tcp dport {port} numgen inc mod {len(targets) - index} 0 dnat to {address}:{target};"
            hairpins += f"ct status dnat ip saddr {address} ip daddr {address} masquerade;"
    refusal = f"ip daddr {SERVICE_RANGE} reject with tcp reset;"
    chains = [("nat", "prerouting", -100, forwards), ("nat", "output", -100, forwards), ("nat", "postrouting", 100, hairpins),
              ("filter", "forward", 0, refusal), ("filter", "output", 0, refusal)]
    return "add table services\nflush table services\ntable services {\n%s}\n" % "".join(
        f"chain {kind}_{hook} {{ type {kind} hook {hook} priority {priority}; {rules} }}\n" for kind, hook, priority, rules in chains)
