"""Turns commands into a random Lua script that returns the list of their replies."""
import hashlib
import random
import re

from harness.resp import Command, command

# A nil would end the list. Processors differ in the integer that they make of a number beyond 64 bits.
PREAMBLE: str = ("local r = {} local function keep(v) r[#r + 1] = v == nil and 'nil' or "
                 "type(v) == 'number' and math.abs(v) >= 2^63 and 'huge' or v end")


class Evaluation(tuple):
    """An EVAL or EVALSHA whose reply has one element for each of its `calls`."""
    calls: list[Command]
    source: str


class Program:
    def __init__(self, choices: random.Random, keys: list[bytes]) -> None:
        self._random: random.Random = choices
        self._keys: list[bytes] = keys
        self._arguments: list[bytes] = []
        self._calls: list[Command] = []
        self._lines: list[str] = [*choices.choice([[]] * 10 + [["#!lua"], ["#!lua flags=no-writes"]]), PREAMBLE]
        if choices.random() < 0.3:
            self._lines.append("redis.setresp(3)")

    def add(self, commands: list[Command]) -> None:
        """The commands run together or not at all. A write of a value that the script has read may follow."""
        self._calls += commands
        function: str = self._random.choice(["call", "pcall", "pcall"])
        line: str = " ".join(f"keep(redis.{function}({', '.join(map(self._word, words))}))" for words in commands)
        if self._random.random() < 0.2:
            skipped: str = "keep('skipped') " * len(commands)
            line = f"if redis.call('EXISTS', {self._key()}) == 1 then {line} else {skipped}end"
        self._lines.append(line)
        if self._random.random() < 0.15:
            self._lines.append(f"redis.call('SET', {self._key()}, redis.call('GET', {self._key()}) or 0)")

    def commands(self) -> list[Command]:
        """An EVALSHA follows its SCRIPT LOAD, because each node has a cache of its own."""
        end: str = self._random.choice(["return r"] * 12 + ["error('late')", "return redis.error_reply('MY late')"])
        source: str = "\n".join([*self._lines, end])
        name: str = self._random.choice(["EVAL", "EVALSHA"] * 4 + ["EVAL_RO", "EVALSHA_RO"])
        script: str = hashlib.sha1(source.encode()).hexdigest() if "SHA" in name else source
        evaluation = Evaluation(command(name, script, len(self._keys), *self._keys, *self._arguments))
        evaluation.calls, evaluation.source = self._calls, source
        return [command("SCRIPT", "LOAD", source), evaluation] if "SHA" in name else [evaluation]

    def _key(self) -> str:
        return self._word(self._random.choice(self._keys))

    def _word(self, word: bytes) -> str:
        """A declared key, an argument, a number or a string."""
        chance: float = self._random.random()
        if word in self._keys and chance < 0.8:
            return f"KEYS[{self._keys.index(word) + 1}]"
        if re.fullmatch(rb"0|-?[1-9]\d{0,14}", word) and chance < 0.6:
            return word.decode()
        if len(word) > 40 or chance > 0.85:
            self._arguments.append(word)
            return f"ARGV[{len(self._arguments)}]"
        return "'" + re.sub(rb"[^\w :.*-]", lambda found: b"\\%03d" % found[0][0], word).decode() + "'"
