"""What a converge asks before it changes something that works today."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Question:
    topic: str  # the value of --accept
    message: str  # what the converge would change, and where
    hint: str  # how to avoid that, or what to do first
    yes_answers: bool = False  # whether --yes is enough
