        # Exit if a healthy program crashes, so that Kubernetes counts a restart and your alerts fire.
        kubesup.dev/on-exit: restart-until-healthy
        # Also exit if the program fails to start twice in ten minutes.
        kubesup.dev/restart-budget: 2/10m

{{#if links}}
        # Put a link to each file at the path that the program reads, in place of the image's file.
        kubesup.dev/link: {{links}}
        kubesup.dev/link-replace: "true"

{{/if}}
{{#if check}}
        # Test each edit before the program loads it. A failed check does not stop a rolling update.
{{#if has_package}}
        # To stall a release too, use hooks/check instead.
{{/if}}
        kubesup.dev/check: {{check}}
{{else}}
        # To test an edit before the program loads it, set a command{{#if has_package}}, or use hooks/check{{/if}}:
        # kubesup.dev/check: PROGRAM --test /kubesup/svc/{{name}}/{{first_file}}
{{/if}}

{{#if reconfigure}}
        # The method by which the program loads an edit.
        kubesup.dev/reconfigure: {{reconfigure}}
{{#if confirmation}}
        # Roll the edit back unless the program confirms the reload in time.
        kubesup.dev/reconfigure-confirm: {{confirmation}}
        kubesup.dev/reconfigure-timeout: 10s
{{/if}}
{{#if reconfigure_error}}
        # A line that matches this pattern fails the reload, and is the error that you see.
        kubesup.dev/reconfigure-error: {{reconfigure_error}}
{{/if}}
{{#if restart_rules}}
        # The lines that a reload ignores. An edit of them restarts the program instead, on one Pod first.
        kubesup.dev/restart-if-changed: {{restart_rules}}
{{/if}}
{{#if (and (ne reconfigure "restart") (ne reconfigure "none"))}}
        # The canary tests an edit for this long, and then all Pods do. Later harm is not rolled back. The window must
        # exceed the time that the health check needs to notice a fault. With a leader, use at least 30s, the default.
        kubesup.dev/stability-window: 10s
{{/if}}
{{else}}
        # An edit of a value restarts the program. To reload it instead, set its signal, a line that it prints only
        # after a successful reload, and the settings that a reload ignores, or use hooks/reconfigure. Try a broken
        # file: if the program still prints the line, keep the restart.
        # kubesup.dev/reconfigure: signal:HUP
        # kubesup.dev/reconfigure-confirm: line:^REGEX
        # kubesup.dev/reconfigure-timeout: 10s
        # kubesup.dev/restart-if-changed: "settings: NAME, NAME"
{{/if}}

{{#if stop_signal}}
        # The signal that stops the program gracefully, which is normally the image's STOPSIGNAL.
        kubesup.dev/stop-signal: {{stop_signal}}
{{else}}
        # If SIGTERM does not stop the program gracefully, set the image's STOPSIGNAL:
        # kubesup.dev/stop-signal: QUIT
{{/if}}
