"""Reduces a failing history to a short one by delta debugging (Zeller and Hildebrandt, 2002)."""
import time

from script import CONTENTS, DEFINE, QUERIES, SESSION, Step, find_optional_parts


class Shrinker:
    """Deletes steps and optional parts of statements as long as the last step fails in the same way.

    `replay` runs a list of steps on new databases. It returns the index of the first step that differs and the
    Difference, or None.
    """

    def __init__(self, replay, steps, difference, seconds):
        self.replay, self.steps, self.difference = replay, steps, difference
        self.deadline = time.monotonic() + seconds

    def shrink(self):
        """Returns the shortest history found before the deadline, and its Difference."""
        self.attempt([step for step in self.steps[:-1] if step.kind not in QUERIES] + self.steps[-1:])
        if self.steps[-1].kind == CONTENTS:
            self.check_earlier()
        self.delete_steps(lambda step: step.kind not in (DEFINE, SESSION))
        self.simplify_step(len(self.steps) - 1)
        self.delete_steps(lambda step: True)
        for index in reversed(range(len(self.steps))):
            self.simplify_step(index)
        self.delete_steps(lambda step: True)
        return self.steps, self.difference

    def attempt(self, steps):
        """Adopts `steps` if they still fail. Returns whether they do."""
        outcome = time.monotonic() < self.deadline and self.replay(steps)
        if not outcome or outcome[0] != len(steps) - 1 or outcome[1].signature != self.difference.signature:
            return False
        self.steps, self.difference = steps, outcome[1]
        return True

    def check_earlier(self):
        """Moves a failing comparison of table contents towards the step that caused it."""
        distance = 64
        while distance:
            if len(self.steps) <= distance or not self.attempt(self.steps[:-1 - distance] + self.steps[-1:]):
                distance //= 2

    def delete_steps(self, may_delete):
        size = len(self.steps)
        while size > 1:
            size = (size + 1) // 2
            end = len(self.steps) - 1
            while end > 0:
                start = max(0, end - size)
                kept = [step for step in self.steps[start:end] if not may_delete(step)]
                if len(kept) < end - start:
                    self.attempt(self.steps[:start] + kept + self.steps[end:])
                end = start

    def simplify_step(self, index):
        tried = 0
        while tried < len(parts := find_optional_parts(self.steps[index].template)):
            step, (start, end) = self.steps[index], parts[tried]
            simpler = Step(step.kind, step.template[:start] + step.template[end:], step.parameters, step.connection)
            if not self.attempt(self.steps[:index] + [simpler] + self.steps[index + 1:]):
                tried += 1
