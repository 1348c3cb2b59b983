"""Calls every method of the simulated vCenter with pyvmomi. pyvmomi.rs answers what it prints."""

import os
import ssl
import sys
from xml.etree import ElementTree

from pyVim.connect import SmartStubAdapter
from pyVmomi import SoapAdapter, VmomiSupport, vim, vmodl

Collector = vmodl.query.PropertyCollector
Schedule = vim.vm.ScheduledHardwareUpgradeInfo
XSI_TYPE = "{http://www.w3.org/2001/XMLSchema-instance}type"


def ask(verb, word):
    print(verb, word)
    return input()


def outline(elements):
    """Tags in their order, with the types that a reader can't do without."""
    return [
        (
            it.tag.split("}")[-1],
            it.get("type"),
            it.get(XSI_TYPE) if it.tag.endswith(("}val", "}fault", "}reason")) else None,
            outline(it),
        )
        for it in elements
    ]


lenient = SoapAdapter.SoapResponseDeserializer.Deserialize


def strictly(self, response, kind, nsMap=None):
    """pyvmomi reads fields in any order and misses none, so its own rendering must match too."""
    sent = response.read()
    value = lenient(self, sent, kind, nsMap)
    body = ElementTree.fromstring(sent)[0][0]
    if not body.tag.endswith("}Fault"):
        field = VmomiSupport.Object(
            name="returnval", type=kind, version=stub.version, flags=VmomiSupport.F_OPTIONAL
        )
        own = SoapAdapter.SerializeToUnicode(value, field, stub.version, SoapAdapter.SOAP_NSMAP)
        # A recorded vCenter uses the longer name, which pyvmomi reads but does not write.
        own = own.replace('"ManagedObject"', '"ManagedObjectReference"')
        own = ElementTree.fromstring(f"<all {PREFIXES}>{own}</all>")
        assert outline(body) == outline(own), (outline(body), outline(own))
    return value


PREFIXES = " ".join(f'xmlns:{prefix}="{name}"' for name, prefix in SoapAdapter.SOAP_NSMAP.items())
SoapAdapter.SoapResponseDeserializer.Deserialize = strictly


def refused(kind, method, *arguments):
    try:
        method(*arguments)
    except vmodl.MethodFault as fault:
        assert type(fault) is kind, fault
        return fault
    raise AssertionError(f"no {kind}")


def retrieve(start, kind, paths, limit=None):
    wanted = Collector.PropertySpec(type=kind, pathSet=paths)
    spec = Collector.FilterSpec(objectSet=[start], propSet=[wanted])
    return collector.RetrievePropertiesEx([spec], Collector.RetrieveOptions(maxObjects=limit))


def read(it, *paths):
    [found] = retrieve(Collector.ObjectSpec(obj=it), type(it), list(paths)).objects
    values = {one.name: one.val for one in found.propSet}
    return [values.get(path) for path in paths]


def error_of(task):
    """The type of the task's fault, or of None."""
    assert task.info.state == "queued"
    ask("wait", 2)
    assert read(task, "info.state", "info.error") == ["running", None]
    ask("wait", 2)
    state, error = read(task, "info.state", "info.error")
    assert state == task.info.state == ("success" if error is None else "error")
    return type(error)


def succeeds(task):
    assert error_of(task) is type(None), task.info


def find(node):
    return search.FindByUuid(None, ask("uuid", node), True)


def schedule(vm, policy, version):
    info = Schedule(upgradePolicy=policy, versionKey=version)
    return vm.Reconfigure(vim.vm.ConfigSpec(scheduledHardwareUpgradeInfo=info))


server, port = sys.argv[1].split(":")
trust = ssl.create_default_context(cadata=os.environ["AUTHORITY"])
stub = SmartStubAdapter(host=server, port=int(port), sslContext=trust)
instance = vim.ServiceInstance("ServiceInstance", stub)
content = instance.RetrieveContent()
sessions, collector, search = content.sessionManager, content.propertyCollector, content.searchIndex
login = os.environ["USER"], os.environ["PASSWORD"]

# Sessions.
assert content.about.apiType == "VirtualCenter" and sessions.currentSession is None
refused(vim.fault.NotAuthenticated, instance.CurrentTime)
refused(vim.fault.InvalidLogin, sessions.Login, login[0], "wrong")
sessions.Login(*login)
assert instance.CurrentTime().year == 2026
worker = find("worker-0")
ask("wait", 31 * 60)
[silent] = retrieve(Collector.ObjectSpec(obj=worker), vim.VirtualMachine, ["name"]).objects
assert not silent.propSet and type(silent.missingSet[0].fault) is vim.fault.NotAuthenticated
session = sessions.Login(*login)
assert sessions.currentSession.key == session.key

# Searches.
uuid, instance_uuid = read(worker, "config.uuid", "config.instanceUuid")
assert search.FindByUuid(None, instance_uuid, True) is None
assert search.FindByUuid(None, instance_uuid, True, True) == worker
assert search.FindAllByUuid(None, uuid, True, True) == []
ask("copy", "worker-0")
datacenter = search.FindByInventoryPath("harbour-dc")
assert len(search.FindAllByUuid(datacenter, uuid, True, False)) == 2
assert search.FindByInventoryPath("/harbour-dc/vm/absent") is None
pool = search.FindByInventoryPath("/harbour-dc/host/harbour//Resources")
assert worker.resourcePool == pool and worker.parent.parent == datacenter.vmFolder
refused(vmodl.query.InvalidProperty, read, worker, "config.absent")
refused(vmodl.fault.ManagedObjectNotFound, vim.VirtualMachine("vm-1", stub).ShutdownGuest)

view = content.viewManager.CreateContainerView(datacenter, [vim.VirtualMachine], True)
step = Collector.TraversalSpec(type=vim.view.ContainerView, path="view")
start = Collector.ObjectSpec(obj=view, skip=True, selectSet=[step])
page = retrieve(start, vim.ManagedEntity, ["name"], 3)
named = {}
while True:
    assert len(page.objects) <= 3
    named.update((one.propSet[0].val, one.obj) for one in page.objects)
    if page.token is None:
        break
    page = collector.ContinueRetrievePropertiesEx(page.token)
assert len(named) == len(view.view) == 8
view.Destroy()
refused(vmodl.fault.ManagedObjectNotFound, view.Destroy)

# Hosts.
[host] = read(worker, "runtime.host")
compute = host.parent
assert read(host, "runtime.inMaintenanceMode", "runtime.connectionState") == [False, "connected"]
assert host in compute.host and compute.resourcePool == pool and pool.owner == compute
offered = {it.key: it for it in compute.environmentBrowser.QueryConfigOptionDescriptor()}
assert [len(offered[key].host) for key in ("vmx-19", "vmx-20", "vmx-21")] == [3, 2, 2]

# A node.
STATE = "runtime.powerState", "guest.toolsRunningStatus", "config.version"
assert read(worker, *STATE) == ["poweredOn", "guestToolsRunning", "vmx-15"]
assert error_of(worker.UpgradeVirtualHardware("vmx-19")) is vim.fault.InvalidPowerState
worker.ShutdownGuest()
assert read(worker, *STATE) == ["poweredOn", "guestToolsNotRunning", "vmx-15"]
refused(vim.fault.ToolsUnavailable, worker.ShutdownGuest)
ask("wait", 30)
assert refused(vim.fault.InvalidPowerState, worker.ShutdownGuest).existingState == "poweredOff"
assert error_of(worker.UpgradeVirtualHardware("vmx-99")) is vmodl.fault.NotSupported
assert error_of(worker.UpgradeVirtualHardware("19")) is vmodl.fault.InvalidArgument
ask("fail", "UpgradeVM_Task")
assert error_of(worker.UpgradeVirtualHardware("vmx-19")) is vmodl.fault.SystemError
upgrade = worker.UpgradeVirtualHardware("vmx-19")
assert error_of(worker.PowerOn()) is vim.fault.TaskInProgress
assert upgrade.info.state == "success" and upgrade in worker.recentTask
assert error_of(worker.UpgradeVirtualHardware("vmx-19")) is vim.fault.AlreadyUpgraded
succeeds(worker.PowerOn(compute.host[0]))
assert read(worker, "runtime.powerState", "config.version") == ["poweredOn", "vmx-19"]
succeeds(worker.PowerOff())
succeeds(worker.UpgradeVirtualHardware())
assert read(worker, "config.version", "runtime.bootTime") == ["vmx-21", None]
assert error_of(worker.PowerOn(compute.host[2])) is vim.fault.InvalidState

# Schedules.
for node, version, status in [("worker-1", "vmx-19", "success"), ("master-0", "vmx-15", "failed")]:
    vm = find(node)
    succeeds(schedule(vm, "onSoftPowerOff", version))
    [info] = read(vm, "config.scheduledHardwareUpgradeInfo")
    assert (info.versionKey, info.scheduledHardwareUpgradeStatus) == (version, "pending")
    vm.ShutdownGuest()
    ask("wait", 30)
    [info] = read(vm, "config.scheduledHardwareUpgradeInfo")
    assert info.scheduledHardwareUpgradeStatus == status
    assert (info.fault is None) == (status == "success")
assert error_of(schedule(worker, "soon", None)) is vmodl.fault.InvalidArgument

# The template.
template = named[ask("name", "template")]
assert read(template, "config.template", "resourcePool") == [True, None]
assert error_of(template.UpgradeVirtualHardware("vmx-19")) is vim.fault.InvalidState
refused(vmodl.fault.NotSupported, template.MarkAsTemplate)
template.MarkAsVirtualMachine(pool, host)
succeeds(template.UpgradeVirtualHardware("vmx-19"))
template.MarkAsTemplate()

# Hosts that can't.
ask("maintain", "worker-0")
assert error_of(worker.PowerOn()) is vim.fault.InvalidState
ask("disconnect", "worker-0")
assert read(worker, "runtime.connectionState") == ["disconnected"]
refused(vmodl.fault.HostNotConnected, worker.ShutdownGuest)

# Each method needs the privileges that pyvmomi's tables give it.
rights = content.authorizationManager
for name, arguments in [
    ("ShutdownGuest", []),
    ("PowerOn", []),
    ("UpgradeVirtualHardware", []),
    ("MarkAsTemplate", []),
    ("MarkAsVirtualMachine", [pool]),
]:
    info = vim.VirtualMachine._GetMethodInfo(name)
    for privilege in [it.privId for it in info.params if it.privId] + [info.privId]:
        assert rights.HasPrivilegeOnEntity(worker, session.key, [privilege]) == [True]
        ask("deny", privilege)
        assert rights.HasPrivilegeOnEntity(worker, session.key, [privilege]) == [False]
        fault = refused(vim.fault.NoPermission, getattr(worker, name), *arguments)
        assert fault.privilegeId == privilege
sessions.Logout()
