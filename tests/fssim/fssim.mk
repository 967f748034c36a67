# The simulation of the mount: three real front ends in one process. The linker's --wrap gives them a simulated operating system.
FSSIM_SRC := $(wildcard tests/fssim/*.c)
FSSIM := $(BUILD)/fssim/fssim
FSSIM_SEEDS ?= 3000
FSSIM_WRAP := $(shell grep -ho '__wrap_[a-z_0-9]\+' $(FSSIM_SRC) | sort -u | sed 's/__wrap_/-Wl,--wrap=/')

# A wrapper has no prototype.
$(call obj,$(FSSIM_SRC)) $(FSSIM_SRC:%.c=$(BUILD)/analyze/%.ok): GENERATED := $(shell pkg-config --cflags fuse3) -Wno-missing-prototypes

# Symbols are bound at the start, so that the process of each seed need not do it again.
$(FSSIM): $(call obj,$(FSSIM_SRC)) $(call LIB,fs) $(CORE_LIBS)
	@mkdir -p $(@D)
	$(say) LINK $@
	$(Q)$(LINK) $^ $(FSSIM_WRAP) $(LIBS_fs) $(LIBS_store) -Wl,-z,now

# make fssim SEED=n [SCENE=name] [MUTANT=name] [V=-v] replays one seed.
fssim: $(FSSIM)
	$(Q)$(FSSIM) $(filter -v,$(V)) $(SCENE:%=-s %) $(MUTANT:%=-m %) $(SEED)
fssim-run: $(FSSIM)
	$(Q)$(FSSIM) -n $(FSSIM_SEEDS) $(SCENE:%=-s %) $(SEED)
fssim-mutants: $(FSSIM)
	$(Q)$(FSSIM) -M
.PHONY: fssim fssim-run fssim-mutants
