# Sends no new traffic to this cluster during each disruptive step. It returns on every ending.
#
# Change the address of HAProxy's admin socket, and BACKEND/SERVER.
hooks:
- name: leave-balancer
  before: step
  expect: 10s
  command:
    program: ./haproxy.sh
    args: ["lb.example.com:9999", shop/harbour, drain]
    idempotent: true
  undo:
    expect: 10s
    command:
      program: ./haproxy.sh
      args: ["lb.example.com:9999", shop/harbour, ready]
      idempotent: true
