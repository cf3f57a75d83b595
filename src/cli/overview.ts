// The commands as `flannelette --help` lists them: by task, with those of a newcomer first. Each summary fits one line of 80
// columns, and says what sets the command apart from similar ones. The help of the command itself has the full description.

/** The summary of each command, by heading. Only other programs call the commands that are not listed. */
export const OVERVIEW: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Get started': {
    playground: 'learn overlay networks in a browser, without root',
    lab: 'try real hosts and pods on this machine; begin with "lab demo"',
    init: 'start a new network on this host',
    join: 'add this host to that network',
    status: 'show the state of this node and its peers',
  },
  'Connect containers': {
    'docker-network': 'create a Docker network, for "docker run --network"',
    'podman-network': 'create a Podman network, for "podman run --network"',
    'docker-opts': "write dockerd's options, to use its default bridge instead",
    attach: 'connect a network namespace',
    detach: 'disconnect a network namespace',
    'install-cni': 'install the CNI plugin for Kubernetes',
    names: 'serve names of containers that resolve on all hosts',
    multicast: 'carry multicast between the pods of different hosts',
  },
  'Diagnose and measure': {
    doctor: 'start here: check this host, and print a remedy for each fault',
    trace: 'if doctor is clean, follow the request with "--connections"',
    ping: 'probe the path to another node, layer by layer',
    why: 'name what would stop a packet, without sending one',
    explain: 'decode a capture file or a pasted packet',
    history: 'list the last changes of the forwarding table',
    bench: "compare throughput and latency with the kernel's VXLAN",
  },
  'Manage a network': {
    nodes: 'list the nodes, and whether each responds',
    token: 'print the join command with the login that all hosts share',
    invite: 'print a join command for one named host',
    'remove-node': 'take another host out of the network',
    leave: 'take this host out of the network: undo init or join',
    network: 'show or change the config of all nodes, in etcd',
    backup: 'save the store to a file; "init --restore" reads it',
    'add-member': 'let another host hold a copy of the store',
  },
  'Run a node without init or join': {
    run: "run the daemon, with flanneld's flags",
    config: "check a config file or show this daemon's flags; changes nothing",
    cleanup: "remove a stopped daemon's devices, routes and rules; its lease stays",
    migrate: "copy an old flannel network from etcd's API v2",
  },
  Other: {
    version: 'print the versions of flannelette, Node and the kernel',
    completion: 'print the completion script for a shell',
  },
}
