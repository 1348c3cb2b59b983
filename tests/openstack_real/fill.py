#!/usr/bin/python3
"""Lets the real command migrate a simulated cluster whose Kuryr is in the real services, and looks at what it left there.

    fill.py DIRECTORY COMMAND

The directory is the one that servers.py prepared, and the services run. The cluster's project is filled as an installer and Kuryr do.
"""
import json
import os
import re
import ssl
import subprocess
import sys
import threading
import time
import urllib.request

from check import Services
from servers import PASSWORD

# Of each kind, its path and what one object is called in a body.
KINDS = {"network": "networks", "subnet": "subnets", "port": "ports", "router": "routers", "trunk": "trunks", "security_group": "security-groups",
         "subnetpool": "subnetpools", "loadbalancer": "lbaas/loadbalancers"}
# What changes by itself, and what a trunk says of its sub-ports at its own port: it says it itself, too.
RESTLESS = ("revision_number", "updated_at", "trunk_details")
# Simulated seconds in a second: the run's limits hold for the real services, too, which take their time.
SPEED = "300"
# A run of two simulated hours.
LIMIT = 180


def path(kind, rest=""):
    return ("/load-balancer/v2/" if kind == "loadbalancer" else "/network/v2.0/") + KINDS[kind] + rest


def must(services, method, where, body=None):
    code, _, answer = services.ask(method, where, body)
    if code >= 300:
        sys.exit(f"{method} {where} is answered {code}: {answer}")
    return answer


def open_project(services):
    """Makes a catalogue as clouds have it, and a project with a user who is no administrator; logs in as them, and returns a credential."""
    for kind in ("network", "load-balancer"):
        service = must(services, "POST", "/identity/v3/services", {"service": {"type": kind, "name": kind}})["service"]
        endpoint = {"service_id": service["id"], "interface": "public", "region_id": "RegionOne", "url": services.at[kind]}
        must(services, "POST", "/identity/v3/endpoints", {"endpoint": endpoint})
    project = must(services, "POST", "/identity/v3/projects", {"project": {"name": "clusters", "domain_id": "default"}})["project"]["id"]
    user = {"name": "installer", "domain_id": "default", "password": PASSWORD}
    user = must(services, "POST", "/identity/v3/users", {"user": user})["user"]["id"]
    # Octavia's own rules want it besides `member`.
    must(services, "POST", "/identity/v3/roles", {"role": {"name": "load-balancer_member"}})
    for role in must(services, "GET", "/identity/v3/roles")["roles"]:
        if role["name"] in ("member", "load-balancer_member"):
            must(services, "PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{role['id']}")
    services.login("installer", "clusters")
    credential = {"application_credential": {"name": "for the night"}}
    return must(services, "POST", f"/identity/v3/users/{user}/application_credentials", credential)["application_credential"]


class Tenant:
    """One of those who share the project."""

    def __init__(self, services, cluster=None):
        self.services, self.cluster = services, cluster
        self.tags = [f"openshiftClusterID={cluster}"] if cluster else []

    def make(self, kind, **fields):
        made = must(self.services, "POST", path(kind), {kind: fields})[kind]["id"]
        if self.tags:
            must(self.services, "PUT", path(kind, f"/{made}/tags"), {"tags": self.tags})
        return made

    def balancer(self, name, network, subnet):
        balancer = {"name": name, "vip_subnet_id": subnet, "tags": self.tags}
        made = must(self.services, "POST", path("loadbalancer"), {"loadbalancer": balancer})["loadbalancer"]["id"]
        # Octavia's worker makes the port of the address, and does not tag it.
        port = {"network_id": network, "name": f"octavia-lb-{made}", "device_owner": "Octavia", "device_id": f"lb-{made}"}
        must(self.services, "POST", path("port"), {"port": port})
        self.services.set_balancer(made, "ACTIVE")
        return made

    def network(self, name, cidr, router=None, **fields):
        network = self.make("network", name=name)
        subnet = self.make("subnet", network_id=network, ip_version=4, cidr=cidr, enable_dhcp=False, **fields)
        if router:
            must(self.services, "PUT", path("router", f"/{router}/add_router_interface"), {"subnet_id": subnet})
        return network, subnet

    def install(self, servers):
        """What an installer makes: the machines' network, their ports and trunks. Returns the trunks."""
        router = self.make("router", name=f"{self.cluster}-external-router", description="Created By OpenShift Installer")
        network, _ = self.network(f"{self.cluster}-openshift", "10.0.0.0/16", router)
        group = self.make("security_group", name=f"{self.cluster}-worker", description="Created by OpenShift Installer")
        rule = {"security_group_id": group, "remote_group_id": group, "direction": "ingress", "protocol": "udp", "port_range_min": 6081, "port_range_max": 6081}
        must(self.services, "POST", "/network/v2.0/security-group-rules", {"security_group_rule": rule})
        owner = {"network_id": network, "security_groups": [group], "device_owner": "compute:nova"}
        ports = [self.make("port", name=f"{self.cluster}-port", device_id=server, **owner) for server in servers]
        return [self.make("trunk", name=f"{self.cluster}-trunk", port_id=port) for port in ports]

    def run_kuryr(self, trunks, namespaces):
        """What Kuryr makes. Returns the ids of what does not go with something else of it."""
        router = self.make("router", name=f"{self.cluster}-kuryr-router")
        network, subnet = self.network(f"{self.cluster}-kuryr-service-network", "172.30.0.0/15", router, gateway_ip="172.31.255.254")
        made = [router, network, self.balancer("shop/web", network, subnet)]
        pool = self.make("subnetpool", name=f"{self.cluster}-kuryr-pod-subnetpool", prefixes=["10.128.0.0/14"], default_prefixlen=23)
        pods = self.make("security_group", name=f"{self.cluster}-kuryr-pods-security-group")
        policy = self.make("security_group", name="sg-shop/allow", description="Kuryr-Kubernetes Network Policy shop/allow SG")
        made += [pool, pods, policy]
        for index, namespace in enumerate(namespaces):
            network, _ = self.network(f"ns/{namespace}-net", f"10.128.{2 * index}.0/23", router, subnetpool_id=pool)
            made.append(network)
            for nth, trunk in enumerate(trunks[:2]):
                port = self.make("port", name=f"web-{nth}", network_id=network, security_groups=[pods, policy])
                sub = {"port_id": port, "segmentation_type": "vlan", "segmentation_id": 101 + index}
                must(self.services, "PUT", path("trunk", f"/{trunk}/add_subports"), {"sub_ports": [sub]})
            # Made ahead of a pod, and on no trunk yet.
            self.make("port", name="kuryr-pool-port", network_id=network, security_groups=[pods])
        return made


def look(services):
    """Everything in the project, by id."""
    there = {}
    for kind in KINDS:
        for one in must(services, "GET", path(kind))[path(kind).rsplit("/", 1)[1].replace("-", "_")]:
            there[one["id"]] = {"kind": kind, **{key: value for key, value in one.items() if key not in RESTLESS}}
    return there


def without(there, made):
    """What is to be left: nothing that was made, nor what is in a network that was made; trunks without those ports."""
    left = {one: found for one, found in there.items() if one not in made and found.get("network_id") not in made}
    for found in left.values():
        if "sub_ports" in found:
            found["sub_ports"] = [sub for sub in found["sub_ports"] if sub["port_id"] in left]
    return left


def delete_balancers(services, stop):
    """What Octavia's worker would do: there is none here."""
    while not stop.wait(0.1):
        for balancer in services.balancers("PENDING_DELETE"):
            for port in must(services, "GET", path("port", f"?device_id=lb-{balancer}"))["ports"]:
                must(services, "DELETE", path("port", f"/{port['id']}"))
            services.set_balancer(balancer, "DELETED")


def ask_cluster(directory, where):
    server = re.search(r"server: (\S+)", open(f"{directory}/kubeconfig", encoding="utf-8").read())[1]
    token = open(f"{directory}/token", encoding="utf-8").read()
    request = urllib.request.Request(server + where, headers={"authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, timeout=30, context=ssl.create_default_context(cafile=f"{directory}/ca.pem")) as reply:
        return json.load(reply)


def fill(services, directory):
    """Lays the cluster that is served, another one and what a person made. Returns what is to go of the first."""
    end = time.monotonic() + 60
    while not os.path.exists(f"{directory}/clouds.yaml"):
        if time.monotonic() > end:
            sys.exit("the simulated cluster was not there within 60 seconds")
        time.sleep(0.1)
    name = ask_cluster(directory, "/apis/config.openshift.io/v1/infrastructures/cluster")["status"]["infrastructureName"]
    servers = [node["spec"]["providerID"].rsplit("/", 1)[1] for node in ask_cluster(directory, "/api/v1/nodes")["items"]]
    ours, others, person = Tenant(services, name), Tenant(services, f"{name}-2"), Tenant(services)
    made = ours.run_kuryr(ours.install(servers), ["shop", "web"])
    others.run_kuryr(others.install(["another-server"]), ["shop"])
    person.network("ns/mine-net", "192.168.7.0/24")
    person.make("security_group", name="mine", description="Kuryr-Kubernetes Network Policy shop/allow SG")
    return made


def migrate(home, command, credential, auth_url):
    """The command as a person types it, with a login that leads to the real services. Returns its exit code."""
    login = {"auth_url": auth_url, "application_credential_id": credential["id"], "application_credential_secret": credential["secret"]}
    with open(f"{home}/clouds.yaml", "w", encoding="utf-8") as file:
        # JSON is YAML.
        json.dump({"clouds": {"real": {"auth_type": "v3applicationcredential", "region_name": "RegionOne", "auth": login}}}, file)
    words = [command, "--kubeconfig", f"{home}/sim/kubeconfig", "--journal", f"{home}/journal", "start", "kuryr-to-ovn", "--os-cloud", "real", "--yes"]
    env = {**os.environ, "OS_CLIENT_CONFIG_FILE": f"{home}/clouds.yaml", "WINDLASS_ALLOW_HTTP": "127.0.0.1"}
    with open(f"{home}/windlass.log", "w", encoding="utf-8") as log:
        try:
            return subprocess.run(words, stdout=log, stderr=log, stdin=subprocess.DEVNULL, env=env, timeout=LIMIT, check=False).returncode
        except subprocess.TimeoutExpired:
            return f"nothing within {LIMIT} seconds"


def differences(after, expected):
    for one in sorted(after.keys() | expected.keys()):
        is_there, was_there = after.get(one), expected.get(one)
        if is_there != was_there:
            what = "is left" if not was_there else "is gone" if not is_there else f"is changed from {was_there} to {is_there}"
            yield f"{(is_there or was_there)['kind']} {(is_there or was_there).get('name')} ({one}) {what}"


def rehearse(home, command):
    services = Services(home)
    services.login()
    credential = open_project(services)
    made = fill(services, f"{home}/sim")
    before = look(services)
    stop = threading.Event()
    worker = threading.Thread(target=delete_balancers, args=(services, stop), daemon=True)
    worker.start()
    code = migrate(home, command, credential, services.at["identity"] + "/v3")
    stop.set()
    worker.join()
    expected = without(before, made)
    wrong = list(differences(look(services), expected))
    print(*wrong, sep="\n", end="\n" if wrong else "")
    print(f"kuryr-to-ovn on the real services ended with {code}: {len(before) - len(expected)} objects of Kuryr's were to go and {len(expected)} others "
          f"to stay, {len(wrong)} did otherwise")
    if code or wrong:
        sys.exit("".join(open(f"{home}/windlass.log", encoding="utf-8").readlines()[-15:]))


def main(home, command):
    words = [command, "sim", "--dir", f"{home}/sim", "--network", "Kuryr", "--nodes", "3+2", "--speed", SPEED]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as sim:
        try:
            rehearse(home, command)
        finally:
            sim.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:3])
