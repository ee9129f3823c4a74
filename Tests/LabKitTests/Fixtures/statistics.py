#!/usr/bin/env python3
"""Writes statistics.json: samples and what scipy (1.17.1) answers to them."""
import json
import os

import numpy
from scipy import stats

dice = numpy.random.default_rng(19)


def trimmed(values):
    """Yuen's test against a constant sample is the test of Tukey and McLaughlin, also in its degrees of freedom."""
    count = len(values)
    cut = 0 if count < 10 else count // 7
    answer = stats.ttest_ind(values, numpy.zeros(count), equal_var=False, trim=(cut + 0.5) / count)
    return dict(logarithms=values, p=float(answer.pvalue))


def ratio(count):
    above, below = dice.lognormal(0.3, 0.4, count).round(4), dice.lognormal(0, 0.3, count).round(4)
    answer = stats.bootstrap((above, below), lambda x, y, axis=-1: x.mean(axis=axis) / y.mean(axis=axis),
                             vectorized=True, n_resamples=100_000, method="BCa", rng=dice).confidence_interval
    return dict(above=list(above), below=list(below), low=float(answer.low), high=float(answer.high))


def split(before, after):
    """The first value of the right side, where both sides are farthest apart."""
    values = numpy.concatenate([dice.lognormal(0, 0.2, before), dice.lognormal(0.3, 0.2, after)]).round(4)
    distances = [stats.energy_distance(values[:at], values[at:]) ** 2 * at * (len(values) - at) / len(values)
                 for at in range(3, len(values) - 2)]
    return dict(values=list(values), index=int(numpy.argmax(distances)) + 3, distance=float(max(distances)))


samples = [dice.normal(0.4, 1, count).round(3).tolist() for count in (1, 5, 6, 9, 20, 50, 51, 200)]
samples += [dice.integers(-3, 6, count).astype(float).tolist() for count in (6, 9, 12, 80)]
found = dict(
    trimmed=[trimmed(sample) for sample in samples if len(sample) >= 3],
    student=[[degrees, part, float(stats.t.isf(part / 2, degrees))] for degrees in (1, 2, 3, 8, 45)
             for part in (0.05, 1e-4)],
    ratios=[ratio(count) for count in (12, 12, 40, 40)],
    normal=[[part, float(stats.norm.ppf(part))] for part in (1e-9, 0.001, 0.025, 0.5, 0.8, 0.999999)],
    splits=[split(*sides) for sides in ((3, 3), (10, 0), (9, 14), (40, 5), (30, 60))])
with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "statistics.json"), "w", encoding="utf-8") as file:
    json.dump(found, file, separators=(",", ":"))
    file.write("\n")
