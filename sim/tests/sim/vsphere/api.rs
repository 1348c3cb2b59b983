//! What a well-behaved client never sends, and the cluster's objects.

use windlass_sim::outside::OutsideServer as _;
use windlass_sim::store::resources::{
    CONTROLPLANEMACHINESETS, INFRASTRUCTURES, MACHINES, MACHINESETS,
};
use windlass_sim::vsphere::{SERVER, TEMPLATE, VsphereShape};

use super::{Admin, shape};
use crate::support::{get, node};

const NOW: &str = "<CurrentTime xmlns='urn:vim25'>\
     <_this type='ServiceInstance'>ServiceInstance</_this></CurrentTime>";

#[tokio::test(start_paused = true)]
async fn a_request_that_breaks_the_schema_is_refused() {
    let admin = Admin::new();
    let good = "<RetrievePropertiesEx xmlns='urn:vim25'>\
         <_this type='PropertyCollector'>propertyCollector</_this><specSet>\
         <propSet><type>Datacenter</type><pathSet>name</pathSet></propSet>\
         <objectSet><obj type='Folder'>group-d1</obj><skip>true</skip>\
         <selectSet xsi:type='TraversalSpec'><type>Folder</type><path>childEntity</path></selectSet>\
         </objectSet></specSet><options/></RetrievePropertiesEx>";
    assert!(admin.send(good).contains(">harbour-dc<"));
    for (right, wrong, fault) in [
        ("urn:vim25", "urn:vim2", "InvalidRequest"),
        ("<options/>", "", "InvalidRequest"),
        ("<options/>", "<options/><options/>", "InvalidRequest"),
        ("<options/>", "<options xmlns=''/>", "InvalidRequest"),
        ("<options/>", "<options>", "InvalidRequest"),
        (">true<", ">True<", "InvalidRequest"),
        (" xsi:type='TraversalSpec'", "", "InvalidRequest"),
        ("obj type=", "obj xsi:type=", "InvalidRequest"),
        ("'PropertyCollector'", "'SearchIndex'", "InvalidRequest"),
        (
            "<type>Datacenter</type><pathSet>name</pathSet>",
            "<pathSet>name</pathSet><type>Datacenter</type>",
            "InvalidRequest",
        ),
        (">name<", ">Name<", "InvalidProperty"),
        ("'Folder'", "'Datacenter'", "ManagedObjectNotFound"),
    ] {
        let response = admin.send(&good.replace(right, wrong));
        let fault = format!("<{fault}Fault ");
        assert!(response.contains(&fault), "{wrong}: {response}");
    }
    let mut unversioned = admin.request(good);
    unversioned.headers_mut().remove("soapaction");
    assert_eq!(admin.vcenter().answer(&unversioned).unwrap().status(), 500);
}

#[tokio::test(start_paused = true)]
async fn a_session_ends_when_it_is_idle_or_the_server_restarts() {
    let mut admin = Admin::new();
    for _ in 0..2 {
        admin.wait(29 * 60).await;
        assert!(admin.send(NOW).contains("CurrentTimeResponse"));
    }
    admin.wait(31 * 60).await;
    assert!(admin.send(NOW).contains("NotAuthenticatedFault"));
    admin.log_in();
    admin.vcenter().be_unavailable(5);
    let refused = admin.vcenter().answer(&admin.request(NOW));
    assert_eq!(refused.unwrap().status(), 503);
    admin.wait(5 * 60).await;
    assert!(admin.send(NOW).contains("NotAuthenticatedFault"));
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_reply_is_lost_takes_effect() {
    let admin = Admin::new();
    let vcenter = admin.vcenter();
    let request = admin.request(&format!(
        "<ShutdownGuest xmlns='urn:vim25'><_this type='VirtualMachine'>{}</_this></ShutdownGuest>",
        admin.find("worker-0")
    ));
    assert!(vcenter.is_act(&request) && !vcenter.is_act(&admin.request(NOW)));
    vcenter.lose_reply("ShutdownGuest");
    assert_eq!(vcenter.answer(&request).unwrap().status(), 503);
    assert!(vcenter.leftovers()[0].text.ends_with("was left off"));
}

#[tokio::test(start_paused = true)]
async fn the_objects_name_the_vcenter_as_the_installer_of_their_release_did() {
    for (version, legacy, is_named, sets) in [
        ("4.12.60", false, false, 0),
        ("4.14.38", false, true, 0),
        ("4.16.21", false, true, 1),
        ("4.16.21", true, false, 0),
    ] {
        let vsphere = VsphereShape { legacy, ..VsphereShape::default() };
        let admin = Admin::of(shape(vsphere).with_version(version));
        let store = admin.sim.store();
        let infrastructure = get(&admin.sim, &INFRASTRUCTURES, None, "cluster");
        let vcenters = &infrastructure["spec"]["platformSpec"]["vsphere"]["vcenters"];
        assert_eq!(vcenters[0]["server"] == SERVER, is_named, "{version}");
        assert_eq!(store.list(&CONTROLPLANEMACHINESETS).len(), sets);
        let template = admin.vcenter().vm(TEMPLATE).unwrap().name;
        for set in store.list(&MACHINESETS) {
            let provider = &set["spec"]["template"]["spec"]["providerSpec"]["value"];
            assert_eq!(provider["template"], template);
            assert_eq!(provider["workspace"]["server"], SERVER);
        }
        for machine in store.list(&MACHINES) {
            let name = machine["status"]["nodeRef"]["name"].as_str().unwrap();
            let id = format!("vsphere://{}", admin.vcenter().vm(name).unwrap().uuid);
            assert_eq!(machine["spec"]["providerID"], id);
            assert_eq!(node(&admin.sim, name)["spec"]["providerID"], id);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_datacenter_in_a_folder_is_found_only_by_its_whole_path() {
    let admin = Admin::of(super::shape(super::VsphereShape {
        datacenter_folder: Some("north".into()),
        ..super::VsphereShape::default()
    }));
    let template = admin.vcenter().vm("template").unwrap().name;
    for (path, exists) in [
        ("harbour-dc", false),
        ("north/harbour-dc/vm", true),
        (&format!("annex-dc/vm/{template}"), true),
    ] {
        let found = admin.send(&format!(
            "<FindByInventoryPath xmlns='urn:vim25'><_this type='SearchIndex'>SearchIndex</_this>\
             <inventoryPath>{path}</inventoryPath></FindByInventoryPath>"
        ));
        assert_eq!(found.contains("</returnval>"), exists, "{path}: {found}");
    }
}
