"""One table of who may do what, which is run for every user over every front end that has the operation.

Where an allowed request would disturb later cases, it names something that does not exist, and the service rejects it.
"""
import concurrent.futures

from harness import PASSWORD, dev_certs

from . import etcd_requests as etcd
from . import kafka_requests as kafka
from .clients import (DENIED, INVALID, METHODS, OK, RPC, STRANGER, UNAUTHENTICATED, Caller, Command, Curl, Pipelined,
                      Redis, add_topic, reads, writes)

USERS = {
    "reader": ["read:key:app/*", "read:key:exact", "read:topic:orders", "read:group:billing"],
    "writer": ["write:key:app/*", "write:key:exact", "write:topic:orders", "write:group:job", "read:group:workers",
               "read:topic:inputs"],
    "owner": ["manage:topic:orders*", "manage:group:billing"],
    "cleaner": ["manage:group:archive", "read:topic:ledger", "write:group:transfer*", "read:group:books",
                "write:topic:journal"],
    "watcher": ["read:cluster"],
    "operator": ["manage:cluster"],
    "registrar": ["manage:users"],
    "nobody": [],
}


def other_writes(key):
    return [Curl("GET", f"/put?key={key}&val=1"), Curl("DELETE", f"/delete?key={key}"), Redis("DELETE", key),
            Redis("DEL", "app/other", key), Redis("SESSION", "1", "SEQ", "1", "SET", key, "1"),
            RPC("KeyValue.Delete", key=key.encode()), Pipelined("put", key=key.encode(), value=b"1"),
            Pipelined("delete", key=key.encode())]


def increments(key):
    return [Curl("POST", "/increment", {"key": key}), Redis("INCR", key), RPC("KeyValue.Increment", key=key.encode())]


def transaction(**parts):
    return Curl("POST", "/v1/txn", parts)


def more_reads(key):
    return [Curl("GET", f"/v1/kv/{key}"), Redis("MGET", "app/other", key), Redis("EXISTS", key), Redis("TTL", key),
            Redis("STRLEN", key), Command("get", key), transaction(**{"if": [{"key": key, "value": "1"}]}),
            transaction(**{"else": [{"op": "get", "key": key}]})]


def more_writes(key):
    return [Curl("PUT", f"/v1/kv/{key}?ttl=1h", "1"), Redis("SET", key, "1", "EX", "3600"),
            Redis("MSET", "app/other", "1", key, "1"), Redis("UNLINK", key), Command("set", key, "1"),
            transaction(**{"else": [{"op": "put", "key": key, "value": "1"}]})]


def lists(prefix):
    """A watch that is served runs until curl gives up."""
    return [Curl("GET", f"/v1/kv?prefix={prefix}"), Redis("SCAN", "0", "MATCH", f"{prefix}*"),
            Redis("KEYS", f"{prefix}*"), Command("scan", "--prefix", prefix),
            Curl("GET", f"/v1/watch?prefix={prefix}", flags=["--max-time", "2"])]


def consumes(topic):
    return [RPC("LogBroker.Consume", topic=topic), RPC("LogBroker.ConsumeBatches", topic=topic),
            RPC("Admin.PreviewRecords", topic=topic), Curl("GET", f"/console/records?topic={topic}"),
            Command("consume", "--topic", topic, "--from-beginning", "--exit-at-end"), *kafka.consumes(topic)]


def produces(topic):
    batch = {"topic": topic, "records": [{"value": b"1"}]}
    return [RPC("LogBroker.Produce", **batch), RPC("LogBroker.ProduceStream", **batch),
            Command("produce", "--topic", topic, "--message", "1"), *kafka.produces(topic)]


def manages(topic):
    return [RPC("LogBroker.CreateTopic", name=topic, partitions=1), Curl("POST", "/console/topics", {"name": topic}),
            Command("topics", "create", topic), RPC("Admin.AddPartitions", name=topic, count=2),
            RPC("Admin.ChangeTopic", name=topic, settings={"retention.ms": "9000000"}),
            RPC("Admin.DeleteRecords", topic=topic), RPC("Admin.DeleteTopic", name=topic), *kafka.manages(topic)]


def joins(group, topic):
    commit = {"group": group, "member_epoch": -1, "offsets": [{"topic": topic}]}
    return [RPC("ConsumerGroups.CommitOffsets", **commit), RPC("ConsumerGroups.CommitMany", commits=[commit]),
            RPC("ConsumerGroups.Heartbeat", group=group, member_id="m", subscribed_topics={"names": [topic]}),
            *kafka.joins(group, topic)]


def transacts(name):
    producer = {"transactional_id": name}
    return [RPC("Transactions.InitTransactions", **producer), RPC("Transactions.EndTransaction", producer=producer),
            *adds(name, "orders"), *commits_in(name, "workers", "inputs")]


def adds(name, topic):
    return [RPC("Transactions.AddParticipants", producer={"transactional_id": name},
                topics=[{"topic": each, "partitions": [0]} for each in ("orders", topic)])]


def commits_in(name, group, topic):
    producer, commit = {"transactional_id": name}, {"group": group, "offsets": [{"topic": topic}]}
    return [RPC("Transactions.CommitTransactionOffsets", producer=producer, commit=commit),
            RPC("Transactions.AddParticipants", producer=producer, groups=[group])]


def on_group(group, *methods):
    return [RPC(f"ConsumerGroups.{method}", group=group) for method in methods]


TOPIC_LISTS = [RPC("LogBroker.ListTopics"), RPC("LogBroker.FetchMetadata"), Curl("GET", "/console/topics"),
               Command("topics", "list"), kafka.TOPIC_LIST]
GROUP_LISTS = [RPC("ConsumerGroups.ListGroups"), Curl("GET", "/console/groups"), Command("groups", "list"),
               kafka.GROUP_LIST]

# The operation, the users besides the administrator who may do it, and its requests.
CASES = [
    ("read below a prefix", "reader", reads("app/a") + [Curl("GET", "/console/keys?prefix=app/")]),
    ("read a named key", "reader", reads("exact") + [Pipelined("get", key=b"exact")]),
    ("read a longer key", "", reads("exactly") + [Curl("POST", "/get", {"keyBase64": "ZXhhY3RseQ=="})]),
    ("read beside a prefix", "", reads("app") + [Curl("GET", "/console/keys?prefix=app")]),
    ("write below a prefix", "writer", writes("app/a") + other_writes("app/b") + increments("app/c")),
    ("write a named key", "writer", writes("exact")),
    ("write beside a prefix", "", writes("App/a") + other_writes("app") + increments("apps")),
    ("read with revisions", "reader", more_reads("exact") + lists("app/")),
    ("read other keys with revisions", "", more_reads("exactly") + lists("exact")),
    ("read all keys", "", [Curl("GET", "/v1/kv?from=app/"), Redis("SCAN", "0"), Redis("DBSIZE"), Redis("RANDOMKEY")]),
    ("write with revisions", "writer", more_writes("app/d") + [Curl("DELETE", "/v1/kv?prefix=app/d")]),
    ("write other keys with revisions", "", more_writes("apps") + [Curl("DELETE", "/v1/kv?prefix=exactl")]),
    ("read by writing", "", [Redis("GETSET", "app/a", "1"), Redis("SET", "app/a", "1", "GET"), Redis("GETDEL", "app/e"),
                             Redis("COPY", "app/a", "app/e"), Redis("RENAME", "app/e", "app/f")]),
    ("use leases", "writer", [Curl("POST", "/v1/leases", {"ttl": 3600}), Curl("POST", "/v1/leases/7/renew"),
                              Curl("DELETE", "/v1/leases/7")]),
    ("look at leases", "reader writer", [Curl("GET", "/v1/leases"), Curl("GET", "/v1/leases/7?keys=true")]),
    ("read by etcd's API", "reader", etcd.reads("exact") + etcd.reads("app/", "app0")),
    ("read other keys by etcd's API", "",
     etcd.reads("exactly") + etcd.reads("app/", "app00") + etcd.reads("app", "app0") + etcd.reads("app/", "\0")),
    ("write by etcd's API", "writer", etcd.writes("app/g") + etcd.deletes("app/g", "app/h")),
    ("write other keys by etcd's API", "",
     etcd.writes("apps") + etcd.deletes("app/x", "app00") + etcd.deletes("exact", "exactl")),
    ("read by writing in etcd's API", "", etcd.reads_by_writing("app/g")),
    ("queue by etcd's API", "", etcd.queues_for("app/q")),
    ("unlock by etcd's API", "writer", etcd.calls("Lock.Unlock", key=b"app/q/404")),
    ("observe by etcd's API", "reader", etcd.observes("app/office")),
    ("observe or unlock other keys by etcd's API", "", etcd.observes("other") + etcd.calls("Lock.Unlock", key=b"apps")),
    ("hash the keys by etcd's API", "", etcd.calls("Maintenance.HashKV")),
    ("manage the cluster by etcd's API", "operator", etcd.MANAGES),
    ("read the metrics on the gRPC port", "watcher", [etcd.Metrics()]),
    ("use etcd's leases", "writer", etcd.USES_LEASES),
    ("look at etcd's leases", "reader writer", etcd.LOOKS_AT_LEASES),
    ("compact history", "", [Curl("POST", "/v1/compact", {"revision": 1}), *etcd.calls("KV.Compact", revision=1)]),
    ("delete all keys", "", [Curl("DELETE", "/v1/kv?all=true"), Redis("FLUSHDB")]),
    ("use sessions", "writer", [Curl("POST", "/session"), Redis("SESSION", "OPEN"), RPC("KeyValue.OpenSession"),
                                RPC("KeyValue.CloseSession", client=1)]),
    ("consume", "reader", consumes("orders")),
    ("consume another topic", "", consumes("salaries")),
    ("produce", "writer", produces("orders")),
    ("get a producer id", "writer cleaner", [RPC("LogBroker.InitProducer"), kafka.INIT_PRODUCER]),
    ("produce to another topic", "", produces("salaries")),
    ("manage a topic", "owner", manages("orders2")),
    ("manage another topic", "", manages("order")),
    ("ask whether a topic exists", "", [RPC("LogBroker.FetchMetadata", topics=[name]) for name in ("salaries", "no")]),
    ("describe a topic", "reader writer owner", kafka.describes("orders")),
    ("describe another topic", "", kafka.describes("salaries") + kafka.describes("no")),
    ("run a transaction by gRPC", "writer",
     transacts("job") + [RPC("Transactions.DescribeTransaction", transactional_id="job")]),
    ("use another transactional id by gRPC", "",
     transacts("workers") + [RPC("Transactions.DescribeTransaction", transactional_id="jobs")]),
    ("add another topic or group by gRPC", "", adds("job", "inputs") + commits_in("job", "payroll", "inputs")
     + commits_in("job", "workers", "salaries")[:1]),
    ("list transactions by gRPC", " ".join(USERS), [RPC("Transactions.ListTransactions")]),
    ("manage a group", "owner", on_group("billing", "ResetOffsets", "DeleteGroup") + kafka.deletes_group("billing")),
    ("delete offsets", "cleaner", kafka.deletes_offsets("archive", "ledger")),
    ("delete offsets of another topic", "", kafka.deletes_offsets("archive", "salaries")),
    ("be a member", "reader", joins("billing", "orders") + on_group("billing", "LeaveGroup") + kafka.stays("billing")),
    ("be a member with another topic", "", joins("billing", "salaries")),
    ("describe a group", "reader owner",
     on_group("billing", "DescribeGroup", "FetchOffsets") + kafka.describes_group("billing")),
    ("use another group", "",
     on_group("payroll", "DescribeGroup", "FetchOffsets", "LeaveGroup", "ResetOffsets", "DeleteGroup")
     + joins("payroll", "orders") + kafka.stays("payroll") + kafka.describes_group("payroll")
     + kafka.deletes_offsets("payroll", "orders") + kafka.deletes_group("payroll")),
    ("transact by Kafka's protocol", "cleaner",
     kafka.transacts("transfer") + kafka.produces_in("transfer", "journal")
     + kafka.commits_in("transfer", "books", "ledger") + kafka.describes_transaction("transfer")),
    ("transact with other topics and groups", "",
     kafka.produces_in("transfer", "ledger") + kafka.commits_in("transfer", "transfer", "ledger")
     + kafka.commits_in("transfer", "books", "journal")[1:]),
    ("transact under a group's name", "",
     kafka.transacts("billing") + kafka.produces_in("books", "journal") + kafka.commits_in("books", "books", "ledger")),
    ("describe a transaction by Kafka's protocol", "reader owner", kafka.describes_transaction("billing")),
    ("describe another transaction", "", kafka.describes_transaction("payroll")),
    ("look at the cluster", "watcher",
     [Curl("GET", path) for path in ("/status", "/metrics", "/cluster", "/console/reports")]
     + [Redis("INFO"), RPC("Admin.DescribeNode"), Command("cluster", "status"), kafka.BROKER_SETTINGS,
        kafka.LOG_DIRS, kafka.REASSIGNMENTS]),
    ("change the cluster", "operator",
     [Curl("POST", "/cluster/members", {"name": "node1", "role": "voter"}), Curl("DELETE", "/cluster/members/no"),
      Command("cluster", "transfer", "node1"), RPC("Admin.BalanceReplicas", dry_run=True), kafka.REASSIGN]
     + [RPC(f"Admin.{name}", topic="orders", nodes=["node1"]) for name in ("PlacePartition", "CheckPlacement")]),
    ("cut a backup", "", [RPC("Backup.Cut", step="CUT_STEP_RELEASE", number=1)]),
    ("manage users", "registrar",
     [Command("users", "list"), Curl("GET", "/roles"), Curl("PUT", "/roles/new", {"permissions": ["read:key:*"]}),
      Curl("POST", "/users", {"name": "new"}), Curl("PATCH", "/users/new", {"roles": ["new"]}),
      Curl("POST", "/users/nobody/tokens", {}), Curl("DELETE", "/users/nobody/tokens/no"),
      Curl("DELETE", "/users/new"), Curl("DELETE", "/roles/new"), *kafka.ACLS]),
    ("copy everything", "", [RPC("Backup.CopyGroup", group="controller"), Curl("GET", "/hash")]),
    ("be signed in", " ".join(USERS), [Curl("GET", "/whoami"), Redis("PING"), RPC("Health.Check"),
                                       kafka.DESCRIBE_CLUSTER, kafka.TRANSACTION_LIST, *etcd.DESCRIBES,
                                       RPC("ServerReflection.ServerReflectionInfo", list_services="*")]),
]


def permissions(part):
    requests = [request for _, _, requests in CASES for request in requests] + TOPIC_LISTS + GROUP_LISTS
    covered = {request.method for request in requests if isinstance(request, RPC)}
    # Signing in needs no permission; `check_etcd_sign_in` has it.
    covered |= {"Health.Watch", "Auth.Authenticate"}
    missing = [method for method in METHODS if method not in covered and not method.startswith("Peer.")]
    part.check("the table has every gRPC method", not missing, missing)
    with part.cluster(1, ["--history", "on"]) as cluster:
        node = cluster.nodes[0]
        part.check("the table has every API of Kafka", not (untried := kafka.untried(node, requests)), untried)
        callers = {name: Caller(cluster.add_user(name, granted)) for name, granted in USERS.items()}
        callers["admin"] = Caller(cluster.token)
        for topic in ("orders", "salaries"):
            add_topic(node, topic)
        # As in Kafka, a group that does not exist is reported before a topic's permission is checked.
        part.expect("a commit for archive", kafka.joins("archive", "salaries")[0](node, callers["admin"]), OK)
        for key in ("app/a", "app/other", "app", "exact", "exactly", "app/office/1", "other/1"):
            node.must("POST", "/set", {"key": key, "value": "1"})

        def state():
            topics = TOPIC_LISTS[0](node, callers["admin"]).messages[0].topics
            return ([node.must("GET", path).json()[path[1:]] for path in ("/hash", "/users", "/roles")],
                    {topic.name: [each.high_watermark for each in topic.partitions] for topic in topics})

        before = state()
        run_table(part, node, callers, allowed=False)
        part.check("refused requests have changed nothing", state() == before)
        run_table(part, node, callers, allowed=True)
        for key in ("exact", "exactly"):
            node.must("POST", "/set", {"key": key, "value": "1"})
        part.step(check_lists, node, callers)
        part.step(check_kafka_transactions, node, callers)
        part.step(check_leases, node, callers)
        part.step(check_ways_to_sign_in, cluster)
        part.step(check_etcd_sign_in, cluster)
        part.notes.append(f"{len(requests)} requests, {len(callers)} users")


def run_table(part, node, callers, allowed):
    rows = [(operation, name, request) for operation, users, requests in CASES for name in callers
            if (name in users.split() + ["admin"]) == allowed for request in requests]
    verdicts = (OK, INVALID) if allowed else (DENIED,)
    # Refused requests change nothing, so their order does not matter.
    with concurrent.futures.ThreadPoolExecutor(1 if allowed else 4) as pool:
        for (operation, name, request), outcome in zip(rows, pool.map(lambda row: row[2](node, callers[row[1]]), rows)):
            part.expect(f"{operation}, as {name}, by {request}", outcome, *verdicts)


def check_lists(part, node, callers):
    admin = callers["admin"]
    for group, topic in (("billing", "orders"), ("billing", "salaries"), ("payroll", "orders")):
        RPC("ConsumerGroups.LeaveGroup", group=group, member_id="m")(node, admin)
        commit = joins(group, topic)[0]
        part.eventually(f"{group} commits {topic}", lambda: commit(node, admin)[:2] == (OK, ""))
    for name in ("billing", "payroll"):
        init = transacts(name)[0]
        part.eventually(f"{name} is a transactional id", lambda: "producer" in init(node, admin).text)
    for requests, shown, hidden in (
            ([RPC("Transactions.ListTransactions")], "billing", "payroll"),
            (TOPIC_LISTS + on_group("billing", "DescribeGroup", "FetchOffsets") + kafka.describes_group("billing")[3:],
             "orders", "salaries"),
            (GROUP_LISTS, "billing", "payroll"), ([Curl("GET", "/console/keys?prefix=exact")], "exact", "exactly")):
        for request in requests:
            part.eventually(f"{request} shows {hidden} to the admin", lambda: hidden in request(node, admin).text)
            text = request(node, callers["reader"]).text
            part.check(f"{request} shows {shown} and hides {hidden}", shown in text and hidden not in text, text)


def check_kafka_transactions(part, node, callers):
    for name in ("billing", "payroll"):
        kafka.open_transaction(node, name, "orders", "salaries")
    for request, shown, hidden in ((kafka.TRANSACTION_LIST, "billing", "payroll"),
                                   (kafka.describes_transaction("billing")[1], "orders", "salaries")):
        part.eventually(f"{request} shows {hidden} to the admin",
                        lambda: hidden in request(node, callers["admin"]).text)
        text = request(node, callers["reader"]).text
        part.check(f"{request} shows {shown} and hides {hidden}", shown in text and hidden not in text, text)


def check_leases(part, node, callers):
    node.must("POST", "/v1/leases", {"id": "8", "ttl": 3600})
    for key in ("app/held", "salary"):
        node.must("PUT", f"/v1/kv/{key}?lease=8", "1")
    text = Curl("GET", "/v1/leases/8?keys=true")(node, callers["reader"]).text
    part.check("a lease shows only the keys that the user may read", "app/held" in text and "salary" not in text, text)
    revoke = Curl("DELETE", "/v1/leases/8")
    part.expect("revoking a lease with another's key", revoke(node, callers["writer"]), DENIED)
    describe = etcd.Call("Lease.LeaseTimeToLive", ID=8, keys=True)
    text = describe(node, callers["reader"]).text
    part.check(f"{describe} shows only the keys that the user may read", "app/held" in text and "salary" not in text)
    for request in etcd.calls("Lease.LeaseRevoke", ID=8):
        part.expect(f"{request} with another's key", request(node, callers["writer"]), DENIED)
    node.must("DELETE", "/v1/kv/salary")
    part.expect("revoking a lease with the user's keys", revoke(node, callers["writer"]), OK)


def check_ways_to_sign_in(part, cluster):
    """The large value does not fit into what a node reads from a stranger."""
    node, token = cluster.nodes[0], cluster.add_user("ada", roles=["writer"], password=PASSWORD)
    dev_certs(cluster.certificates, "--user", "ada")
    for way, caller in (("token", Caller(token)), ("password", Caller(user="ada", password=PASSWORD)),
                        ("certificate", Caller(certificate=cluster.certificates / "ada.pem"))):
        for request in writes("app/large", "v" * 120_000) + produces("orders") + [Redis("-3", "SET", "app/a", "1")]:
            part.expect(f"{request} with a {way}", request(node, caller), OK)
        for request in etcd.puts("app/large", "v" * 120_000):
            part.expect(f"{request} with a {way}", request(node, caller), OK)
        for request in reads("app/a") + etcd.reads("app/a") + consumes("orders"):
            part.expect(f"{request} with a {way}", request(node, caller), DENIED)
    part.expect("HELLO with AUTH", Redis("HELLO", "3", "AUTH", "ada", PASSWORD)(node, STRANGER), OK)


def check_etcd_sign_in(part, cluster):
    """Authenticate's token has its user's permissions, and ends with the password."""
    node = cluster.nodes[0]
    cluster.add_user("bob", roles=["writer"], password=PASSWORD)
    for user, password in (("bob", "wrong"), ("missing", PASSWORD), ("nobody", "")):
        request = etcd.sign_in(user, password)[0]
        part.expect(f"{request} as {user} with '{password}'", request(node, STRANGER), UNAUTHENTICATED)
    tokens = [etcd.token_of(request(node, STRANGER)) for request in etcd.sign_in("bob", PASSWORD)]
    part.check("Authenticate gives a token in all three ways", all(tokens), tokens)
    for token, write, read in zip(tokens, etcd.puts("app/a"), etcd.calls("KV.Range", key=b"app/a"), strict=True):
        part.expect(f"{write} with Authenticate's token", write(node, Caller(token)), OK)
        part.expect(f"{read} with Authenticate's token", read(node, Caller(token)), DENIED)
    write = etcd.puts("app/a")[0]
    renamed = Caller(tokens[0].removesuffix("bob") + "admin")
    part.expect("Authenticate's token under another user's name", write(node, renamed), UNAUTHENTICATED)
    node.must("PATCH", "/users/bob", {"password": "another one"})
    part.expect("Authenticate's token after a new password", write(node, Caller(tokens[0])), UNAUTHENTICATED)
