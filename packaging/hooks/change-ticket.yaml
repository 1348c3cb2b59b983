# Opens a change when the run starts, logs each disruptive step in it, and closes it.
#
# Change the addresses and bodies to those of your ticket system, and put its token into
# ticket.token beside this file. The run's id names the change.
hooks:
- name: open-change
  before: run
  http:
    method: PUT
    url: https://tickets.example.com/api/changes/windlass-{{run}}
    token_file: ticket.token
    body: {state: implementing, title: "{{workflow}} on {{cluster}}"}
    idempotent: true
- name: log-step
  before: step
  optional: true # a ticket system that is down does not cost the window
  http:
    url: https://tickets.example.com/api/changes/windlass-{{run}}/notes
    token_file: ticket.token
    body: {text: "Starting to {{what}}"}
- name: close-change
  after: run
  http:
    method: PATCH
    url: https://tickets.example.com/api/changes/windlass-{{run}}
    token_file: ticket.token
    body: {state: done}
    idempotent: true
- name: fail-change
  on: failure
  http:
    method: PATCH
    url: https://tickets.example.com/api/changes/windlass-{{run}}
    token_file: ticket.token
    body: {state: failed, reason: "{{error}}"}
    idempotent: true
