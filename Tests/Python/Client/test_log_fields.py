"""No part of a log record gives a handler a task's secret."""

from script_case import SECRETS, SHARING, ScriptCase

SOURCE = """
import collections, dataclasses, json, logging, os, pickle, types

Pair = collections.namedtuple("Pair", "user password")
log = logging.getLogger("shop")

@dataclasses.dataclass
class Login:
    user: str
    password: str = dataclasses.field(repr=False)

    def header(self):
        return f"Basic {self.password}"

def showing(method, token):
    return type("Shown", (), {method: lambda self, *spec: f"<{token}>"})()

class Broken:
    def __repr__(self):
        raise ValueError

class Lazy:
    def __repr__(self):
        evaluated.append(self)
        return "lazy"

class Request:
    def __init__(self):
        self.user = Lazy()

def loop(token):
    items = [token]
    items += [items, items]
    return items

def deep(token):
    for _ in range(200):
        token = [token]
    return token

def chained(token):
    error = KeyError("outer")
    error.__cause__ = OSError(token)
    return error

def attempt(show, value):
    try:
        return show(value)
    except Exception:
        return ""

def attributes(value):
    return getattr(value, "__dict__", None) or str(value)

class Keep(logging.Handler):
    def emit(self, record):
        records.append(record)
        shows = str, repr, format, pickle.dumps, lambda value: json.dumps(value, default=attributes)
        parts = [*vars(record), *vars(record).values(), getattr(getattr(record, "x", None), "__cause__", None)]
        with open(os.environ.get("OUT", os.devnull), "a") as file:
            print([attempt(show, part) for show in shows for part in parts], file=file)

records, evaluated, handler = [], [], Keep()
logging.basicConfig(handlers=[handler])

def through_filter(owner, token):
    owner.addFilter(add := lambda record: setattr(record, "x", token) or True)
    log.warning("m")
    owner.removeFilter(add)

@app.task
async def write(code):
    exec(code, {**globals(), "T": os.environ["TOKEN"]})

@app.task
async def shapes():
    token, clean = os.environ["TOKEN"], Login("ada", "public")
    given = {"list": [1, f"a {token}"], "pair": Pair("ada", token), "bytes": token.encode(), "clean": clean}
    log.warning("%d", 7, extra={"x": given, "login": Login("ada", token), "clean": clean, "b": Broken()})
    log.warning({"event": "login", "token": token})
    first, second = records[-2:]
    assert first.x == {"list": [1, "a ***"], "pair": ("ada", "***"), "bytes": b"***", "clean": clean}, first.x
    assert (first.x["pair"].user, first.login.user, first.login.header()) == ("ada", "ada", "Basic ***")
    assert first.clean is first.x["clean"] is clean and first.args == (7,)
    assert second.msg == {"event": "login", "token": "***"}
    assert given["list"][1] == f"a {token}"
    logging.Logger("without handlers").warning("m", extra={"request": Request()})
    assert not evaluated
"""

VALUES = """
T
{"headers": [("Authorization", f"Bearer {T}")]}
{T: 1}
{frozenset([T])}
collections.deque([bytearray(T.encode())])
types.MappingProxyType({"key": T})
os.environ
showing("__str__", T)
[showing("__repr__", T)]
showing("__format__", T)
Login("ada", T)
types.SimpleNamespace(broken=Broken(), session=Login("ada", T))
OSError(111, T)
chained(T)
loop(T)
deep(T)
"""
STATEMENTS = """
logging.LoggerAdapter(log, {"x": T}).warning("m")
log.warning("m", extra={T: 1})
log.warning("%(user)s", {"user": "ada", "password": T})
log.warning("%d", T)
log.warning(Login("ada", T))
log.handle(logging.makeLogRecord({"levelno": 30, "x": T, "exc_text": T}))
through_filter(log, T)
through_filter(handler, T)
"""


class LogFieldTests(ScriptCase):
    source = SOURCE

    def check_pool(self, *options):
        self.serve(*options)
        path = self.directory / self.runner
        settings = {"secret_env": {"TOKEN": "a"}, "env_vars": {"OUT": str(path)}}
        codes = [f"log.warning('m', extra={{'x': {value}}})" for value in VALUES.strip().splitlines()]
        for code in codes + STATEMENTS.strip().splitlines():
            with self.subTest(code):
                path.write_text("")
                self.result(self.job("write", code, **settings))
                self.assertIn("levelno", path.read_text())
                self.assertNotIn(SECRETS["a"], path.read_text())
        self.result(self.job("shapes", **settings))

    def test_a_process_for_each_call(self):
        self.check_pool()

    def test_shared_processes(self):
        self.check_pool(*SHARING)
