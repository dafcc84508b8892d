//! What a change sends to an agent, and in which order.

use super::*;

#[tokio::test(start_paused = true)]
async fn manifest_size_follows_the_change() {
    let mut sizes = Vec::new();
    for count in [10, 1_000] {
        let mut fixture = Fixture::new();
        let renders = [
            with_files(1, 0..count),
            with_files(2, 1..count + 2),
            with_files(3, 0..count),
        ];
        fixture.deploy_all(&renders).await;
        let last = fixture.agent.applies().pop().unwrap();
        assert_eq!((last.listed_files().len(), last.parts.len()), (1, 1));
        assert!(
            fixture
                .agent
                .state_now()
                .files
                .keys()
                .eq(renders[2].output.rendered.files.keys())
        );
        sizes.push(serde_json::to_vec(&last).unwrap().len());
    }
    assert_eq!(sizes[0], sizes[1]);
}

#[tokio::test(start_paused = true)]
async fn restarted_agent_gets_a_complete_manifest_without_a_reload() {
    let mut fixture = Fixture::new();
    fixture.deploy_all(&[render(1, "a")]).await;
    let second = with_note(2, "a", "2");
    fixture.agent.fail_next(Fault::Restart);
    fixture.deploy_all(std::slice::from_ref(&second)).await;
    fixture.agent.fail_next(Fault::Restart);
    fixture.publish_verdict(&second, GateVerdict::Passed, MinorVersion::new(3, 2));
    let deltas: Vec<_> = fixture
        .agent
        .applied(5)
        .await
        .iter()
        .map(|apply| apply.delta.is_some())
        .collect();
    assert_eq!(deltas, [false, true, false, true, false]);
    let state = fixture.agent.state_now();
    assert_eq!((state.reloads, state.lkg_plan), (1, Some(second.plan())));
}

#[tokio::test(start_paused = true)]
async fn added_guard_has_a_barrier() {
    let map = FilePath::new("maps/a.map").unwrap();
    let mut fixture = Fixture::new();
    fixture
        .agent
        .modify_state(|state| state.inventory.maps.push(map.clone()));
    // The second render changes only the flag, which decides the order of the deletions.
    let entries: [&[_]; 4] = [
        &[("/a", false), ("/b", false)],
        &[("/a", true), ("/b", false)],
        &[],
        &[("/", false), ("/c", true)],
    ];
    let renders: Vec<_> = (1..)
        .zip(entries)
        .map(|(seq, entries)| with_map(seq, &map, entries))
        .collect();
    fixture.deploy_all(&renders).await;

    let applies = fixture.agent.applies();
    let [_, deletion, addition] = applies.as_slice() else {
        panic!("{applies:?}")
    };
    assert_eq!(deletion.ops.last(), Some(&Op::MapDel { map, key: "/a".into() }));
    assert!(addition.ops.contains(&Op::Barrier) && addition.guards.restricts);
}

#[tokio::test(start_paused = true)]
async fn large_file_is_patched_by_its_chunk_digest() {
    let map = FilePath::new("maps/large.map").unwrap();
    let key = "k".repeat(haptic_model::Content::LARGE_BYTES);
    let renders = [
        with_map(1, &map, &[(&key, false)]),
        with_map(2, &map, &[(&key, false), ("z", false)]),
    ];
    let mut fixture = Fixture::new();
    fixture.deploy_all(&renders).await;

    let [old, new] = renders
        .each_ref()
        .map(|render| render.output.rendered.files[&map].digest);
    let applies = fixture.agent.applies();
    let sent = applies
        .iter()
        .flat_map(haptic_agent_api::ApplyManifest::listed_files)
        .filter(|file| file.path == map);
    let sent: Vec<_> = sent
        .map(|file| (file.digest, file.patch.map(|patch| patch.base)))
        .collect();
    assert_eq!(sent, [(old, None), (new, Some(old))]);
}

#[tokio::test(start_paused = true)]
async fn sensitive_map_loses_its_outdated_entries_first() {
    let [routes, keys] = ["maps/a.map", "maps/keys.map"].map(|path| FilePath::new(path).unwrap());
    let renders = [(1, "/a"), (2, "/b")].map(|(seq, key)| {
        let mut render = Render::clone(&with_map(seq, &routes, &[(key, true)]));
        let rendered = &mut render.output.rendered;
        let plan = Arc::make_mut(&mut rendered.plan);
        let files = Arc::make_mut(&mut rendered.files);
        plan.files.insert(
            keys.clone(),
            Arc::new(FileRecord {
                sensitive: true,
                ..(*plan.files[&routes]).clone()
            }),
        );
        files.insert(
            keys.clone(),
            File {
                path: keys.clone(),
                sensitive: true,
                ..files[&routes].clone()
            },
        );
        plan.id = Plan::identify(&plan.files);
        Arc::new(render)
    });
    let mut fixture = Fixture::new();
    fixture
        .agent
        .modify_state(|state| state.inventory.maps.extend([routes.clone(), keys.clone()]));
    fixture.deploy_all(&renders).await;
    assert_eq!(
        fixture.agent.applies()[1].ops.first(),
        Some(&Op::MapRetain { map: keys })
    );
}

/// Builds a render with numbered files that no worker loads.
fn with_files(seq: u64, numbers: std::ops::Range<usize>) -> Arc<Render> {
    let mut render = Render::clone(&render(seq, "a"));
    let rendered = &mut render.output.rendered;
    let plan = Arc::make_mut(&mut rendered.plan);
    let files = Arc::make_mut(&mut rendered.files);
    for number in numbers {
        let file = File::new(
            FilePath::new(&format!("general/{number:05}")).unwrap(),
            FileKind::General,
            "",
        );
        let digest = file.digest;
        let kind = file.kind;
        let entries = haptic_model::Entries::Opaque;
        let record = FileRecord {
            digest,
            size: 0,
            kind,
            reload_on_change: false,
            sensitive: false,
            entries,
        };
        plan.files.insert(file.path.clone(), Arc::new(record));
        files.insert(file.path.clone(), file);
    }
    plan.id = Plan::identify(&plan.files);
    Arc::new(render)
}
