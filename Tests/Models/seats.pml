/* Bootstrap and reconfiguration, exhaustively: three names, three ballots, and DISKS disks. Disk d has the name d % 3, so disks
   3 and 4 are second disks of the names 0 and 1. They may run at the same time as the first, which includes a wipe.
   Any message may be lost, late or repeated. A proposer that crashes or is refused just takes no more steps.

   Proposal p is step (p - 1) % STEPS of ballot (p - 1) / STEPS, so proposals are in the order of (ballot, round).
   Each stands for some writes; `history` is the set of proposals that it was built on, itself included.
   The property: of two committed proposals, the later one was built on the earlier one. `run` has the definitions. */

#define BALLOTS 3
#define LAST (BALLOTS * STEPS)
#define VACANT 7
#define has(set, i) (((set) >> (i)) & 1)
#define holder(p, name) seat[3 * (p) + (name)]
#define count(p, set) (has(set, holder(p, 0)) + has(set, holder(p, 1)) + has(set, holder(p, 2)))
#define names(set) ((has(set, 0) | has(set, 3)) + (has(set, 1) | has(set, 4)) + has(set, 2))

/* A bootstrap holds no writes, so its history is empty. It needs all its seats, in both phases. */
#if defined(BOOTSTRAP_STORED_BY_MAJORITY) || defined(BOOTSTRAPPED_BY_MAJORITY)
#define needed(p) 2
#else
#define needed(p) (history[p] -> 2 : 3)
#endif
#ifdef BOOTSTRAPPED_BY_MAJORITY
#define FOUNDERS 2
#else
#define FOUNDERS 3
#endif

byte promised[DISKS], accepted[DISKS];
byte seat[3 * (LAST + 1)];
short history[LAST + 1], committed;

/* The next proposal, on top of `base`; `name`'s seat goes to `disk`, unless `name` is 3. */
inline propose(base, name, disk) {
  p = (p -> p + 1 : _pid * STEPS + 1);
  history[p] = history[base] | 1 << p;
  holder(p, 0) = (name == 0 -> disk : holder(base, 0));
  holder(p, 1) = (name == 1 -> disk : holder(base, 1));
  holder(p, 2) = (name == 2 -> disk : holder(base, 2));
  votes = 0; newest = 0
}

#ifdef SWAP_IN_ONE_STEP
#define mayGo(base, name, disk) (disk != VACANT && holder(base, name) != disk)
#else
#define mayGo(base, name, disk) ((disk == VACANT) != (holder(base, name) == VACANT))
#endif
#define reconfigure(when, base, name, disk) :: d_step { when && (disk < DISKS || disk == VACANT) && mayGo(base, name, disk) -> \
  from = base; propose(from, name, disk); from = 0 }
#define reconfigures(when, base) reconfigure(when, base, 0, VACANT) reconfigure(when, base, 1, VACANT) reconfigure(when, base, 2, VACANT) \
  reconfigure(when, base, 0, 0) reconfigure(when, base, 1, 1) reconfigure(when, base, 2, 2) reconfigure(when, base, 0, 3) reconfigure(when, base, 1, 4)

#define promise(d) :: d_step { d < DISKS && !p && promised[d % DISKS] <= _pid && !has(votes, d) -> promised[d % DISKS] = _pid; \
  votes = votes | 1 << d; newest = (accepted[d % DISKS] > newest -> accepted[d % DISKS] : newest) }
/* The disk gets the current proposal (late = 0) or one before it. */
#define store(d, late) :: d_step { d < DISKS && p > _pid * STEPS + late && promised[d % DISKS] <= _pid \
  && accepted[d % DISKS] < p - late -> promised[d % DISKS] = _pid; accepted[d % DISKS] = p - late; \
  votes = (late -> votes : votes | 1 << d); checkCommit() }
#define disk(d) promise(d) store(d, 0) store(d, 1) store(d, 2)

inline checkCommit() {
  if
  :: count(p, votes) >= needed(p) ->
    assert((history[p] & committed) == committed || (history[p] & committed) == history[p]);
    committed = committed | history[p]
  :: else
  fi
}

#ifdef REFOUND_WITH_OTHER_DISKS
#define mayFound (!newest || !history[newest] && count(newest, votes) >= 2)
#else
#define mayFound (!newest)
#endif
#define found(a, b) :: d_step { !p && mayFound && names(votes) >= FOUNDERS \
  && (has(votes, a) || !has(votes, (a + 3) % 6)) && (has(votes, b) || !has(votes, (b + 3) % 6)) && a < DISKS && b < DISKS -> \
  p = _pid * STEPS + 1; holder(p, 0) = (has(votes, a) -> a : VACANT); holder(p, 1) = (has(votes, b) -> b : VACANT); \
  holder(p, 2) = (has(votes, 2) -> 2 : VACANT); votes = 0; newest = 0 }

#define isPrepared (!p && (newest || history[0]) && count(newest, votes) >= needed(newest))
#define isCommitted (p && p < (_pid + 1) * STEPS && count(p, votes) >= needed(p))

active [BALLOTS] proctype proposer() {
  byte p, votes, newest, from;
#ifdef BOOTSTRAPPED
  d_step { holder(0, 1) = 1; holder(0, 2) = 2; history[0] = 1 } /* Proposal 0 is committed, on every disk. */
#endif
end:
  do
  disk(0) disk(1) disk(2) disk(3) disk(4)
#ifndef BOOTSTRAPPED
  found(0, 1) found(3, 1) found(0, 4) found(3, 4)
#endif
  :: d_step { isPrepared -> from = newest; propose(from, 3, 0);
    history[p] = (needed(from) == 3 -> 0 : history[p]); from = 0 } /* A bootstrap is proposed again as it is. */
  /* To save states: after its first round a ballot only changes seats, and the last ballot, which only has to show what
     the others left behind, does not even do that. */
  :: d_step { isCommitted && !history[p] -> from = p; propose(from, 3, 0); from = 0 }
  reconfigures(isCommitted && history[p] && _pid < BALLOTS - 1, p)
#ifdef RECONFIGURE_IN_FIRST_ROUND
  reconfigures(isPrepared, newest)
#endif
  od
}
