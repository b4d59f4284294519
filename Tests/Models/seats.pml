/* Bootstrap and reconfiguration, searched exhaustively: three names, three ballots, and DISKS disks. `run` defines
   DISKS, STEPS and the mistakes.

   Disk d has the name d % 3, so disks 3 and 4 are second disks of the names 0 and 1. A second disk may run at the same
   time as the first, which also covers a wipe. Any message may be lost, late or repeated. A proposer that crashes or is
   refused just takes no more steps.

   Each ballot is a process, and makes up to STEPS proposals. Proposals are numbered from 1, in the order of ballot and
   round. Each stands for some writes. Sets of disks and of proposals are bit masks.

   The property: of two committed proposals, the later one was built on the earlier one. */

#define BALLOTS 3
#define NAMES 3
#define MAJORITY 2
#define LAST_PROPOSAL (BALLOTS * STEPS)
#define VACANT 7  /* in place of a disk */
#define NO_NAME 3

byte promised[DISKS];  /* a ballot */
byte accepted[DISKS];  /* a proposal */
byte seat[NAMES * (LAST_PROPOSAL + 1)];  /* see `holder` */
short history[LAST_PROPOSAL + 1];  /* the proposals that each was built on, itself included */
short committed;  /* the union of the histories of all committed proposals */

#define has(set, i) (((set) >> (i)) & 1)
#define with(set, i) (set | 1 << i)
#define holder(p, name) seat[NAMES * (p) + (name)]
#define seatCount(p, disks) (has(disks, holder(p, 0)) + has(disks, holder(p, 1)) + has(disks, holder(p, 2)))
#define twin(d) ((d + NAMES) % (2 * NAMES))  /* the other disk with the same name */
#define hasEither(disks, d, e) (has(disks, d) | has(disks, e))
#define nameCount(disks) (hasEither(disks, 0, 3) + hasEither(disks, 1, 4) + has(disks, 2))

/* Steps are written out for five disks, and `exists` disables the spare ones. The % keeps their indices in bounds. */
#define exists(d) (d < DISKS)
#define promisedBy(d) promised[d % DISKS]
#define acceptedBy(d) accepted[d % DISKS]

/* A bootstrap holds no writes, so its history is empty. It needs all its seats, in both phases. */
#define hasWrites(p) history[p]
#if defined(BOOTSTRAP_STORED_BY_MAJORITY) || defined(BOOTSTRAPPED_BY_MAJORITY)
#define quorumSize(p) MAJORITY
#else
#define quorumSize(p) (hasWrites(p) -> MAJORITY : NAMES)
#endif
#ifdef BOOTSTRAPPED_BY_MAJORITY
#define BOOTSTRAP_NAMES MAJORITY
#else
#define BOOTSTRAP_NAMES NAMES
#endif

/* The macros from here on use the variables of `proposer`, at the end of this file. */
#define ballot _pid
#define proposalsBefore(b) ((b) * STEPS)
#define firstProposal (proposalsBefore(ballot) + 1)
#define isPreparing (!current)
#define hasQuorum(p) (seatCount(p, votes) >= quorumSize(p))
#define knowsState (newest || hasWrites(0))  /* Proposal 0 has writes only if BOOTSTRAPPED. */
#define hasStepsLeft (current < proposalsBefore(ballot + 1))
#define mayBeginFirstRound (isPreparing && knowsState && hasQuorum(newest))
#define mayBeginNextRound (current && hasStepsLeft && hasQuorum(current))

/* Makes the next proposal on top of `parent`, and gives the seat of `name` to `disk`. */
inline propose(parent, name, disk) {
  base = parent;
  current = (current -> current + 1 : firstProposal);
  history[current] = with(history[base], current);
  holder(current, 0) = (name == 0 -> disk : holder(base, 0));
  holder(current, 1) = (name == 1 -> disk : holder(base, 1));
  holder(current, 2) = (name == 2 -> disk : holder(base, 2));
  votes = 0;
  newest = 0
}
#define proposeSameSeats(parent) propose(parent, NO_NAME, 0)

/* Acceptors. */

#define isSubset(a, b) ((a & b) == a)
inline checkCommit() {
  if
  :: hasQuorum(current) ->
    assert(isSubset(committed, history[current]) || isSubset(history[current], committed));
    committed = committed | history[current]
  :: else
  fi
}

#define promise(d) :: d_step { \
  exists(d) && isPreparing && promisedBy(d) <= ballot && !has(votes, d) -> \
    promisedBy(d) = ballot; \
    votes = with(votes, d); \
    newest = (acceptedBy(d) > newest -> acceptedBy(d) : newest) }

/* The disk accepts the proposal that this ballot made `age` rounds ago. Only a vote for the current one counts. */
#define hasProposed(age) (current > proposalsBefore(ballot) + age)
#define mayAccept(d, p) (promisedBy(d) <= ballot && acceptedBy(d) < p)
#define store(d, age) :: d_step { \
  exists(d) && hasProposed(age) && mayAccept(d, current - age) -> \
    promisedBy(d) = ballot; \
    acceptedBy(d) = current - age; \
    votes = (age -> votes : with(votes, d)); \
    checkCommit() }

/* `promise` and `store` each expand to one `::` option of the proposer's loop. */
#define acceptorSteps(d) promise(d) store(d, 0) store(d, 1) store(d, 2)

/* Reconfiguration. One round either vacates a held seat or fills a vacant one. */

#ifdef SWAP_IN_ONE_STEP
#define mayReplace(old, new) (new != VACANT && old != new)
#else
#define mayReplace(old, new) ((new == VACANT) != (old == VACANT))
#endif
#define isValidHolder(disk) (exists(disk) || disk == VACANT)
#define reconfigure(when, parent, name, disk) :: d_step { \
  when && isValidHolder(disk) && mayReplace(holder(parent, name), disk) -> \
    propose(parent, name, disk); \
    base = 0 }

/* Vacate any seat, or fill it with any disk of its name. */
#define reconfigurationSteps(when, parent) \
  reconfigure(when, parent, 0, VACANT) \
  reconfigure(when, parent, 1, VACANT) \
  reconfigure(when, parent, 2, VACANT) \
  reconfigure(when, parent, 0, 0) \
  reconfigure(when, parent, 1, 1) \
  reconfigure(when, parent, 2, 2) \
  reconfigure(when, parent, 0, 3) \
  reconfigure(when, parent, 1, 4)

/* Bootstrap. */

#define allAreBlank (!newest)
#ifdef REFOUND_WITH_OTHER_DISKS
#define seemsUnfinished (!hasWrites(newest) && seatCount(newest, votes) >= MAJORITY)
#define mayBootstrap (allAreBlank || seemsUnfinished)
#else
#define mayBootstrap allAreBlank
#endif
/* A seat stays vacant only if neither disk of its name has promised. */
#define mayChoose(d) (has(votes, d) || !has(votes, twin(d)))
#define diskOrVacant(d) (has(votes, d) -> d : VACANT)

/* Proposes a bootstrap with these disks for the names 0 and 1. Name 2 has only one disk. */
#define bootstrap(disk0, disk1) :: d_step { \
  isPreparing && mayBootstrap && nameCount(votes) >= BOOTSTRAP_NAMES \
  && mayChoose(disk0) && mayChoose(disk1) && exists(disk0) && exists(disk1) -> \
    current = firstProposal; \
    holder(current, 0) = diskOrVacant(disk0); \
    holder(current, 1) = diskOrVacant(disk1); \
    holder(current, 2) = diskOrVacant(2); \
    votes = 0; \
    newest = 0 }

active [BALLOTS] proctype proposer() {
  byte current;  /* our latest proposal; 0 while we prepare */
  byte votes;  /* the disks that have promised, or have accepted `current` */
  byte newest;  /* the newest proposal in the promises */
  byte base;  /* a temporary of `propose`; each step clears it, so that it adds no states */
#ifdef BOOTSTRAPPED
  /* Proposal 0 is committed, on every disk. Disk d holds seat d, and the history is the set {0}. */
  d_step {
    holder(0, 1) = 1;
    holder(0, 2) = 2;
    history[0] = 1
  }
#endif
end:
  do
  acceptorSteps(0) acceptorSteps(1) acceptorSteps(2) acceptorSteps(3) acceptorSteps(4)
#ifndef BOOTSTRAPPED
  bootstrap(0, 1) bootstrap(3, 1) bootstrap(0, 4) bootstrap(3, 4)
#endif
  :: d_step { mayBeginFirstRound ->
    proposeSameSeats(newest);
    /* A bootstrap, which needs all names, is proposed again without writes. */
    history[current] = (quorumSize(base) == NAMES -> 0 : history[current]);
    base = 0 }
  /* The first writes after a bootstrap. */
  :: d_step { mayBeginNextRound && !hasWrites(current) ->
    proposeSameSeats(current);
    base = 0 }
  /* To save states, all other rounds change a seat. The last ballot has no such rounds, because it only has to show
     what the other ballots left behind. */
  reconfigurationSteps(mayBeginNextRound && hasWrites(current) && ballot < BALLOTS - 1, current)
#ifdef RECONFIGURE_IN_FIRST_ROUND
  reconfigurationSteps(mayBeginFirstRound, newest)
#endif
  od
}
