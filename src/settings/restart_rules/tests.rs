use super::*;

/// Returns the setting that restarts a program whose `app.conf` changes in this way.
fn change(rules: &str, old: &str, new: &str) -> Option<String> {
    let rules = RestartRules::parse(rules).expect("rules");
    let select = |text: &str| rules.select([("app.conf", text.as_bytes())].into_iter());
    let change = select(old).change(&select(new))?;
    Some(change.setting.unwrap_or_default())
}

#[test]
fn added_changed_removed_and_reordered_settings_restart() {
    let rules = "settings: port, user, unix_*";
    let old = "user a\nlog b\nport 1\n";
    for (new, expected) in [
        ("user a\nlog b\nport 2\n", "port"),
        ("user a\nport 1\nunix_dir=/x\n", "unix_dir"),
        ("unix_dir: /x\nuser a\nport 1\n", "unix_dir"),
        ("port 1\n", "user"),
        ("user a\n", "port"),
        ("port 1\nuser a\n", "user"),
        ("user a\n# port 1\n", "port"),
        ("user a\nPORT 2\n", "PORT"),
        ("user a\nport 1\nx { \"port\": 2 }\n", "port"),
        ("user a\nport 1 \\\n  2\n", "port"),
    ] {
        assert_eq!(change(rules, old, new).as_deref(), Some(expected), "{new}");
    }
}

#[test]
fn other_lines_comments_and_editors_cause_no_restart() {
    let old = "port 1\nlog a\n";
    for new in [
        "port 1\nlog b\nports 3\nx-port 4\nlog port 5\n",
        "# port 2\n  ; port 3\n// port 4\n\n\tport 1  \n",
        "\u{feff}port 1\r\nlog a\r\n",
        "log a\nport 1",
    ] {
        assert_eq!(change("settings: port", old, new), None, "{new}");
    }
}

#[test]
fn list_of_reloadable_settings_restarts_for_unknown_one() {
    let rules = "settings: *, !log*, !acl";
    assert_eq!(
        change(rules, "log_type a\nacl b", "log_type b\nACL c"),
        None
    );
    assert_eq!(
        change(rules, "acl b", "acl b\nnew 1").as_deref(),
        Some("new")
    );
}

#[test]
fn text_rule_compares_only_its_matches() {
    let rules = r"text: listen [^;]*(?<name>ipv6only)=\w+";
    let old = "server { listen 80 ipv6only=on; return 200 a; }";
    assert_eq!(change(rules, old, &old.replace("200", "404")), None);
    let new = old.replace("=on", "=off");
    assert_eq!(change(rules, old, &new).as_deref(), Some("ipv6only"));
    let block = r"text: ^cluster \{[^}]*\}";
    let name = change(block, "cluster {\n a\n}", "cluster {\n b\n}");
    assert_eq!(name.as_deref(), Some("cluster"));
}

#[test]
fn ignored_text_causes_no_restart() {
    let rules = "settings: user\nignore: \\s#.*\nignore: ^\\[databases\\][^\\[]*";
    let old = "[databases]\nuser = a\n[main]\nuser = b # one";
    assert_eq!(
        change(rules, old, &old.replace("= a", "= c").replace(" # one", "")),
        None
    );
    assert!(change(rules, old, &old.replace("= b", "= c")).is_some());
}

#[test]
fn rules_apply_to_files_of_their_section() {
    let rules = "files: *.conf, !acl.conf\nsettings: user\nfiles: sub/*\nsettings: port";
    let rules = RestartRules::parse(rules).expect("rules");
    for (path, text, expected) in [
        ("a.conf", "user a", true),
        ("conf.d/a.conf", "user a", true),
        ("acl.conf", "user a", false),
        ("acl", "user a", false),
        ("a.conf", "port 1", false),
        ("sub/a", "port 1", true),
        ("other-sub/a", "port 1", false),
    ] {
        let lines = rules.select([(path, text.as_bytes())].into_iter());
        let change = StartupLines::default().change(&lines);
        assert_eq!(
            change.map(|it| it.file),
            expected.then(|| path.to_owned()),
            "{text}"
        );
    }
}

#[test]
fn always_rule_forbids_reload_while_it_matches() {
    let rules = RestartRules::parse("always: ^max_qos ").expect("rules");
    let select = |text: &str| rules.select([("a.conf", text.as_bytes())].into_iter());
    assert_eq!(select("# max_qos 1").forbids_reload(), None);
    let cause = select("max_qos 1")
        .forbids_reload()
        .map(ToString::to_string);
    assert_eq!(cause.as_deref(), Some("max_qos in a.conf"));
}

#[test]
fn name_in_secret_is_shown_only_if_rules_contain_it() {
    let rules = RestartRules::parse("settings: port, *").expect("rules");
    for (text, expected) in [("port 1", "port in a"), ("hunter2", "a setting in a")] {
        let lines = rules.select_with_secrets([("a", text.as_bytes(), true)].into_iter());
        let change = StartupLines::default().change(&lines).expect("a change");
        assert_eq!(change.to_string(), expected);
        assert!(!format!("{lines:?}").contains(text));
    }
}

#[test]
fn invalid_rule_is_reported_with_its_line() {
    for (text, expected) in [
        ("port", "line 1: invalid rule \"port\": expected settings:"),
        ("settings: a\nnone", "line 2: invalid rule \"none\""),
        ("# a\n\nsettings: a b", "line 3: invalid name \"a b\""),
        ("settings:", "line 1: invalid name \"\""),
        (
            "settings: a\ntext: (",
            "line 2: invalid regular expression \"(\": unclosed group",
        ),
        (
            "files: /etc/a\nsettings: a",
            "line 1: invalid file \"/etc/a\"",
        ),
        ("settings: a\nfiles: b", "line 2: expected a settings:"),
        (
            "ignore: a\nfiles: b\nsettings: a",
            "line 1: expected a settings:",
        ),
        ("", "line 1: expected a settings:"),
    ] {
        let error = RestartRules::parse(text).expect_err(text).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
    assert_eq!(RestartRules::parse("none\n"), Ok(RestartRules::default()));
}

#[test]
fn only_near_miss_counts_as_misspelled_file() {
    for (list, expected) in [
        ("stunel.conf", Some(("stunel.conf", "stunnel.conf"))),
        ("stunel.conf, *.conf", None),
        ("stunnel.yml", None),
        ("optional.conf", None),
    ] {
        let rules = RestartRules::parse(&format!("files: {list}\nsettings: a")).expect("rules");
        assert_eq!(
            rules.misspelled_file(&["stunnel.sh", "etc/stunnel.conf"]),
            expected
        );
    }
}

#[test]
fn setting_restarts_if_it_moves_to_another_section() {
    let rules = "section: ^\\[.*\\]\nsettings: port";
    let old = "[a]\nport 1\n[b]\n";
    for (new, expected) in [
        ("[a]\n[b]\nport 1\n", Some("port")),
        ("port 1\n[a]\n[b]\n", Some("port")),
        ("[c]\n[a]\nlog 2\nport 1\n[d]\n", None),
    ] {
        assert_eq!(change(rules, old, new).as_deref(), expected, "{new}");
    }
}
